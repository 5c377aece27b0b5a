//! Bytes read as a recipe: choices, each of which takes a byte or a few. So a fuzzer that changes
//! bytes changes what is made.

/// What a recipe begins with. No database, no entry and no text of ours begins so: they are taken
/// as they are.
const MARK: u8 = 0xff;

/// Numbers at which something changes.
const EDGES: [u64; 16] = [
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

/// The choices that are left. When no byte is left, each choice is the first.
#[derive(Debug)]
pub(crate) struct Recipe<'a>(pub(crate) &'a [u8]);

impl<'a> Recipe<'a> {
    /// The recipe in an input; `None` if the input is to be taken as it is.
    pub(crate) fn of(input: &'a [u8]) -> Option<Recipe<'a>> {
        input.strip_prefix(&[MARK]).map(Recipe)
    }

    pub(crate) fn byte(&mut self) -> u8 {
        let (byte, rest) = self.0.split_first().unwrap_or((&0, &[]));
        self.0 = rest;
        *byte
    }

    /// A number below `end`, which must be above 0.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        let number = if end > 256 {
            usize::from(self.byte()) << 8 | usize::from(self.byte())
        } else {
            self.byte().into()
        };
        number % end
    }

    /// True one time in `times`, and not at the end of the recipe.
    pub(crate) fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == times - 1
    }

    pub(crate) fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Small ones mostly, and those at which something changes.
    pub(crate) fn number(&mut self) -> u64 {
        match self.byte() {
            small @ ..0xe0 => small.into(),
            0xff => (0..8).fold(0, |sum, _| sum << 8 | u64::from(self.byte())),
            edge => EDGES[usize::from(edge) % EDGES.len()],
        }
    }

    /// Up to 255 bytes.
    pub(crate) fn bytes(&mut self) -> &'a [u8] {
        let len = usize::from(self.byte()).min(self.0.len());
        let (bytes, rest) = self.0.split_at(len);
        self.0 = rest;
        bytes
    }

    /// All that is left.
    pub(crate) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    /// A number in the place of `old`.
    pub(crate) fn instead_of(&mut self, old: u64) -> u64 {
        match self.below(4) {
            0 => self.number(),
            1 => old.wrapping_add(1 + self.below(16) as u64),
            2 => old.wrapping_sub(1 + self.below(16) as u64),
            _ => old ^ 1 << self.below(64),
        }
    }
}
