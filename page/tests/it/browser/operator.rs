//! Clicks through the dashboard at one width, and takes pictures.

use std::path::Path;

use serde_json::json;

use super::CUT_OFF;
use super::webdriver::Browser;

pub struct Operator<'a> {
    pub browser: &'a Browser,
    pub pictures: &'a Path,
    /// The beginning of the pictures' names.
    pub story: &'a str,
    pub width: u32,
}

impl Operator<'_> {
    /// Clicks the first link or button within `scope` whose text starts with `label`.
    pub async fn click(&self, scope: &str, label: &str) {
        self.browser
            .click(&format!(
                "{scope}//*[self::a or self::button or self::summary][starts-with(., '{label}')]"
            ))
            .await;
    }

    pub async fn press_primary(&self) {
        self.browser.click("(//main//*[contains(concat(' ', @class, ' '), ' go ')])[1]").await;
    }

    /// Waits for `text`, checks that nothing is cut off and that no name has become a script, and takes a picture.
    pub async fn sees(&self, name: &str, text: &str) {
        let is_shown =
            format!("document.querySelector('main')?.innerText.includes({})", json!(text));
        self.browser.until(&format!("document.readyState === 'complete' && {is_shown}")).await;
        let cut_off = self.browser.run(&CUT_OFF.replace("WIDTH", &self.width.to_string())).await;
        let file = format!("{}-{name}-{}.png", self.story, self.width);
        self.browser.picture(&self.pictures.join(file)).await;
        assert_eq!(cut_off, json!([false, []]), "{name} at {} px", self.width);
        let scripts = self.browser.run("return document.querySelectorAll('body script').length");
        assert_eq!(scripts.await, json!(0), "{name}");
    }
}
