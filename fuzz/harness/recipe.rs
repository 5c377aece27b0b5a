//! Interprets the fuzzer's input as a sequence of choices, called a recipe.
//!
//! Each choice consumes a few bytes, so a mutation of the input changes the generated data in a
//! structured way. The corpus depends on the order in which the generators make their choices.

use std::borrow::Cow;

/// The first byte of a recipe. No database, log entry or text file starts with it.
const RECIPE_MARKER: u8 = 0xff;

/// Numbers at the limits of integer types and page sizes, where bugs are likely.
const BOUNDARY_VALUES: [u64; 16] = [
    u64::MAX,
    u64::MAX - 1,
    u64::MAX - (1 << 32),
    1 << 63,
    (1 << 63) - 1,
    1 << 32,
    u32::MAX as u64,
    1 << 31,
    1 << 16,
    0xffff,
    0xfffe,
    1 << 15,
    4096,
    1024,
    256,
    255,
];

/// Returns the data that `generate` builds if `input` is a recipe, and `input` itself otherwise.
pub(crate) fn generated_or_raw(
    input: &[u8],
    generate: impl FnOnce(&mut Recipe<'_>) -> Vec<u8>,
) -> Cow<'_, [u8]> {
    match Recipe::from_input(input) {
        Some(mut recipe) => Cow::Owned(generate(&mut recipe)),
        None => Cow::Borrowed(input),
    }
}

/// The remaining bytes of a recipe. When they run out, every choice takes its first option.
#[derive(Debug)]
pub(crate) struct Recipe<'a>(&'a [u8]);

impl<'a> Recipe<'a> {
    pub(crate) fn new(choices: &'a [u8]) -> Recipe<'a> {
        Recipe(choices)
    }

    /// Returns `None` if `input` does not start with the recipe marker.
    pub(crate) fn from_input(input: &'a [u8]) -> Option<Recipe<'a>> {
        input.strip_prefix(&[RECIPE_MARKER]).map(Recipe)
    }

    /// Consumes one byte. Returns 0 if none is left.
    pub(crate) fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    /// Chooses a number in `0..end`. `end` must not be 0.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        let mut number = usize::from(self.byte());
        if end > 256 {
            number = number << 8 | usize::from(self.byte());
        }
        number % end
    }

    /// Returns `true` with a probability of 1 in `times`.
    pub(crate) fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == times - 1
    }

    /// Chooses one of `options`.
    pub(crate) fn one_of<T: Copy>(&mut self, options: &[T]) -> T {
        options[self.below(options.len())]
    }

    /// Chooses a number, which is usually small, sometimes a boundary value, and rarely arbitrary.
    pub(crate) fn number(&mut self) -> u64 {
        match self.byte() {
            small @ ..0xe0 => small.into(),
            0xff => u64::from_be_bytes(std::array::from_fn(|_| self.byte())),
            selector => BOUNDARY_VALUES[usize::from(selector) % BOUNDARY_VALUES.len()],
        }
    }

    /// Consumes a length and then that many bytes, at most 255.
    pub(crate) fn bytes(&mut self) -> &'a [u8] {
        let len = usize::from(self.byte()).min(self.0.len());
        let (bytes, rest) = self.0.split_at(len);
        self.0 = rest;
        bytes
    }

    /// Consumes all remaining bytes.
    pub(crate) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    /// Chooses a replacement for `original`: an unrelated number, a nearby one, or one with a
    /// flipped bit.
    pub(crate) fn mutate_number(&mut self, original: u64) -> u64 {
        match self.below(4) {
            0 => self.number(),
            1 => original.wrapping_add(1 + self.below(16) as u64),
            2 => original.wrapping_sub(1 + self.below(16) as u64),
            _ => original ^ (1 << self.below(64)),
        }
    }

    /// Applies up to three edits to `bytes`. Each replaces a byte, flips a bit, truncates or
    /// inserts.
    pub(crate) fn mutate_bytes(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..self.below(4) {
            let offset = self.below(bytes.len() + 1);
            // At the end there is no byte to change, so the first two kinds insert instead.
            match (self.below(4), bytes.get_mut(offset)) {
                (0, Some(byte)) => *byte = self.byte(),
                (1, Some(byte)) => *byte ^= 1 << self.below(8),
                (2, _) => bytes.truncate(offset),
                _ => {
                    bytes.splice(offset..offset, self.bytes().iter().copied());
                }
            }
        }
    }
}
