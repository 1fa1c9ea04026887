// Keeps the page up to date while somebody looks at it, and remembers two choices: light or dark, and how times are written.
const root = document.documentElement;
const stored = (name, value) => {
  try { return value === undefined ? localStorage.getItem(name) : localStorage.setItem(name, value); } catch { return null; }
};
root.dataset.script = '';
const choose = (name, value) => { if (value) root.dataset[name] = value; };
choose('theme', stored('awa-theme'));
choose('times', stored('awa-times'));

addEventListener('click', event => {
  const button = event.target.closest('button');
  if (button?.id === 'theme') {
    const isDark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
    choose('theme', isDark ? 'light' : 'dark');
    stored('awa-theme', root.dataset.theme);
  } else if (button?.id === 'times') {
    choose('times', root.dataset.times === 'exact' ? 'about' : 'exact');
    stored('awa-times', root.dataset.times);
  } else if (button?.classList.contains('copy')) {
    copy(button, button.nextElementSibling);
  }
});

addEventListener('change', ({ target }) => {
  if (target.id === 'tick-all') for (const box of target.form.querySelectorAll('td [type=checkbox]')) box.checked = target.checked;
  update();
});

// A suggestion replaces all text in the search box, so each must begin with the terms before the last.
function suggest({ target: box }) {
  if (box.list?.id !== 'suggestions') return;
  const last = [...box.value.matchAll(/(?:"(?:\\.|[^"])*"?|\S)+/g)].pop();
  const start = last && last.index + last[0].length === box.value.length ? last.index : box.value.length;
  const before = box.value.slice(0, start), typed = box.value.slice(start);
  const states = typed.match(/^state:.*,/)?.[0] ?? 'state:';
  for (const option of box.list.options) {
    const term = option.dataset.term ??= option.value;
    const label = term.slice(0, term.indexOf(':') + 1);
    option.value = before + term.replace(/^state:/, () => states);
    // Only ids can be repeated.
    option.disabled = label !== 'id:' && ` ${before}`.includes(` ${label}`);
  }
}
addEventListener('focusin', suggest);
addEventListener('input', suggest);
// After the Back button, the box must show the terms of the list below it.
addEventListener('pageshow', ({ persisted }) => { if (persisted) document.querySelector('#search')?.reset(); });

// Browsers offer the clipboard only to pages on localhost or with TLS. Elsewhere the text is marked, to be copied by hand.
async function copy(button, text) {
  try {
    await navigator.clipboard.writeText(text.textContent);
    button.textContent = 'Copied';
  } catch {
    getSelection().selectAllChildren(text);
  }
}

// Changes an element into another of the same kind in place, so that focus, open folds and what was typed stay.
function change(old, fresh) {
  if (isHeld(old)) return;
  if (old.nodeName !== fresh.nodeName || old.id !== fresh.id) return old.replaceWith(fresh);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const { name } of [...old.attributes]) if (name !== 'open' && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (name !== 'open' && old.getAttribute(name) !== value) old.setAttribute(name, value);
  const named = new Map([...old.children].map(child => [child.id, child]));
  const after = [...fresh.childNodes];
  after.forEach((child, place) => {
    // A row with an id moves to its new place.
    const same = child.id && named.get(child.id);
    if (same && same !== old.childNodes[place]) old.insertBefore(same, old.childNodes[place] ?? null);
    if (old.childNodes[place]) change(old.childNodes[place], child); else old.append(child);
  });
  [...old.childNodes].slice(after.length).forEach(child => child.remove());
}

// A form that somebody fills in stays as it is. A row that was just unticked has the focus, but holds nothing.
const isHeld = element => element.nodeName === 'FORM' && element.contains(document.activeElement) && !document.activeElement.matches('#rows [type=checkbox]');

// The newest body, until it is shown.
let pending;
function update() {
  if (!pending) return;
  // Text that somebody marks, to copy it, must not change meanwhile. Nor may ticked rows disappear: the actions would then take all matching jobs.
  root.toggleAttribute('data-held', !getSelection().isCollapsed || document.querySelector('#rows td :checked') !== null);
  if ('held' in root.dataset) return;
  const focused = document.activeElement, fresh = pending;
  pending = undefined;
  change(document.body, fresh);
  // An element that moves loses the focus.
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true });
  document.title = `${document.querySelector('h1').textContent} · Awa`;
}
// No further message follows the last one to show it.
document.addEventListener('selectionchange', () => { if (events?.readyState === EventSource.CLOSED) update(); });

let events, failures = 0;
function follow() {
  events?.close();
  events = undefined;
  if (document.hidden || !document.querySelector('[data-live]')) return;
  events = new EventSource(location.href);
  events.onmessage = ({ data }) => {
    failures = 0;
    delete root.dataset.lost;
    pending = document.createElement('body');
    pending.innerHTML = data;
    if (!pending.querySelector('[data-live]')) events.close();
    update();
  };
  // Each stream ends after some seconds, and the browser asks for the next one by itself, unless the answer was an error.
  events.onerror = () => {
    if (++failures > 1) root.dataset.lost = '';
    if (events?.readyState === EventSource.CLOSED) setTimeout(follow, 5000);
  };
}
document.addEventListener('visibilitychange', follow);
addEventListener('pageshow', follow);
addEventListener('pagehide', () => events?.close());
