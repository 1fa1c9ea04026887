//! Builds maps with little machine code.

use alloc::collections::BTreeMap;

/// Like `collect`, which sorts its input with a copy of the sorting code for each call, about 20 kB in a debug build.
pub fn map_of<K: Ord, V>(entries: impl IntoIterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    map.extend(entries);
    map
}
