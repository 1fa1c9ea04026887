//! SHA-256 (FIPS 180-4), for long group names. This crate may depend only on `awa-core`.

/// The first 32 fractional bits of a root of each prime.
fn roots(degree: u32) -> impl Iterator<Item = u32> {
    let primes = (2..=311_u128).filter(|n| (2..*n).all(|divisor| n % divisor != 0));
    primes.map(move |prime| {
        let fits = |root: u128| root.pow(degree) <= prime << (32 * degree);
        let bits = (0..40).rev().map(|bit| 1 << bit);
        bits.fold(0, |root, bit| if fits(root | bit) { root | bit } else { root }) as u32
    })
}

fn sum(terms: &[u32]) -> u32 {
    terms.iter().copied().fold(0, u32::wrapping_add)
}

/// The digest in hexadecimal.
pub(crate) fn sha256(text: &str) -> String {
    let mut bytes = [text.as_bytes(), &[0x80]].concat();
    bytes.resize((bytes.len() + 8).next_multiple_of(64) - 8, 0);
    bytes.extend((text.len() as u64 * 8).to_be_bytes());
    let (mut state, constants) = ([0; 8], Vec::from_iter(roots(3)));
    state.iter_mut().zip(roots(2)).for_each(|(word, root)| *word = root);
    let mix = |x: u32, a, b| x.rotate_right(a) ^ x.rotate_right(b);
    for block in bytes.chunks(64) {
        let word = |b: &[u8]| u32::from_be_bytes([b[0], b[1], b[2], b[3]]);
        let mut w = Vec::from_iter(block.chunks(4).map(word));
        for t in 16..64 {
            let (x, y) = (w[t - 15], w[t - 2]);
            w.push(sum(&[
                w[t - 16],
                mix(x, 7, 18) ^ (x >> 3),
                w[t - 7],
                mix(y, 17, 19) ^ (y >> 10),
            ]));
        }
        let mixed = constants.iter().zip(w).fold(state, |[a, b, c, d, e, f, g, h], (k, w)| {
            let first = sum(&[h, mix(e, 6, 11) ^ e.rotate_right(25), (e & f) ^ (!e & g), *k, w]);
            let second = sum(&[mix(a, 2, 13) ^ a.rotate_right(22), (a & b) ^ (a & c) ^ (b & c)]);
            [sum(&[first, second]), a, b, c, sum(&[d, first]), e, f, g]
        });
        state.iter_mut().zip(mixed).for_each(|(word, more)| *word = word.wrapping_add(more));
    }
    state.map(|word| format!("{word:08x}")).concat()
}
