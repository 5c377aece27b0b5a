//! Computes Keccak-256 hashes of several messages at once, one message per SIMD lane.

use std::hint::black_box;

use hybrid_array::Array;
use keccak::{Backend, BackendClosure, Keccak, ParState1600, State1600};

/// The number of message bytes that the state absorbs before each permutation.
const RATE: usize = 136;
const INITIAL_STATE: State1600 = [0; 25];

/// Hashes all `messages`, and calls `on_hash` with the position and the hash of each, in any order.
pub(super) fn keccak256_each<'a>(
    messages: impl Iterator<Item = &'a [u8]>,
    on_hash: impl FnMut(usize, [u8; 32]),
) {
    Keccak::new().with_backend(ParallelHasher { messages, on_hash });
}

/// Returns the hash of one message.
pub(crate) fn keccak256(message: &[u8]) -> [u8; 32] {
    let mut result = [0; 32];
    keccak256_each(std::iter::once(message), |_, hash| result = hash);
    result
}

/// A message that occupies one SIMD lane while it is hashed.
struct Lane<'a> {
    /// The position of the message in the input.
    position: usize,
    /// The bytes that have not been absorbed yet.
    remaining: &'a [u8],
    /// Whether the last block has been absorbed, so that the next permutation yields the hash.
    is_padded: bool,
}

impl Lane<'_> {
    /// Absorbs the next block of the message. The last block is padded as in the original Keccak,
    /// which differs from SHA-3.
    fn absorb_next_block(&mut self, state: &mut State1600) {
        if let Some((block, rest)) = self.remaining.split_first_chunk() {
            xor_into_state(state, block);
            self.remaining = rest;
        } else {
            let mut last_block = [0; RATE];
            last_block[..self.remaining.len()].copy_from_slice(self.remaining);
            last_block[self.remaining.len()] = 0x01;
            last_block[RATE - 1] |= 0x80;
            xor_into_state(state, &last_block);
            self.is_padded = true;
        }
    }
}

fn xor_into_state(state: &mut State1600, block: &[u8; RATE]) {
    for (word, bytes) in state.iter_mut().zip(block.as_chunks().0) {
        *word ^= u64::from_le_bytes(*bytes);
    }
}

/// Returns the first 32 bytes of the state, which are the hash.
fn extract_hash(state: &State1600) -> [u8; 32] {
    let mut hash = [0; 32];
    for (bytes, word) in hash.as_chunks_mut().0.iter_mut().zip(state) {
        *bytes = word.to_le_bytes();
    }
    hash
}

/// A value that makes the compiler align the stack frame in which it is a local variable.
#[repr(align(64))]
struct CacheAligned<T>(T);

/// Permutes all lanes together.
///
/// The permutation for AVX2 keeps 32-byte values on the stack, but does not align its frame, so it is
/// fast only for some callers. [`CacheAligned`] aligns the frame of the caller. This function moves the
/// stack pointer by another 16 bytes, which aligns the permutation's frame. Whether those bytes are
/// needed depends on the size of that frame.
///
/// If the benchmarks of blocks slow down after an update of Rust or of the `keccak` crate,
/// disassemble a release build, and read the first instruction of `p1600_avx2`, which is
/// `sub $N,%rsp`. The frame is aligned if N + 24 is a multiple of 32. Otherwise, call the
/// permutation without this wrapper, and measure again.
#[inline(never)]
fn permute_all<B: Backend>(states: &mut CacheAligned<ParState1600<B>>) {
    B::get_par_f1600()(&mut states.0);
    // A tail call would leave this function without a frame.
    black_box(());
}

/// The arguments of [`keccak256_each`]. The `keccak` crate calls this with the best backend for the
/// CPU.
struct ParallelHasher<M, F> {
    messages: M,
    on_hash: F,
}

impl<'a, M, F> BackendClosure for ParallelHasher<M, F>
where
    M: Iterator<Item = &'a [u8]>,
    F: FnMut(usize, [u8; 32]),
{
    /// Absorbs one block in each lane and permutes all lanes together, until all messages are
    /// hashed. A lane takes the next message as soon as its own is finished.
    #[inline]
    fn call_once<B: Backend>(mut self) {
        let mut waiting = self.messages.enumerate().map(|(position, remaining)| Lane {
            position,
            remaining,
            is_padded: false,
        });
        let mut lanes = Array::<Option<Lane<'a>>, B::ParSize1600>::from_fn(|_| waiting.next());
        let mut states = CacheAligned(ParState1600::<B>::from_fn(|_| INITIAL_STATE));
        let permute_one = B::get_f1600();

        loop {
            let mut active_count = 0;
            let mut last_active = 0;
            for (index, slot) in lanes.iter_mut().enumerate() {
                if let Some(lane) = slot {
                    lane.absorb_next_block(&mut states.0[index]);
                    active_count += 1;
                    last_active = index;
                }
            }

            match active_count {
                0 => return,
                1 => permute_one(&mut states.0[last_active]),
                _ => permute_all::<B>(&mut states),
            }

            for (slot, state) in lanes.iter_mut().zip(&mut states.0) {
                if let Some(lane) = slot
                    && lane.is_padded
                {
                    (self.on_hash)(lane.position, extract_hash(state));
                    *state = INITIAL_STATE;
                    *slot = waiting.next();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_match_the_ethereum_test_vectors() {
        assert_eq!(
            const_hex::encode(keccak256(b"")),
            "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"
        );
        assert_eq!(
            const_hex::encode(keccak256(b"abc")),
            "4e03657aea45a94fc7d47ba826c8d667c0d1e6e33a64a036ec44f58fa12d6c45"
        );
    }

    #[test]
    fn hashing_in_a_batch_equals_hashing_alone() {
        let bytes: Vec<u8> = (0..5_000_u32)
            .map(|offset| offset.to_le_bytes()[0] ^ 0x5a)
            .collect();
        for count in 0..40 {
            let messages = (0..count).map(|number| &bytes[number..number + number * 137 % 1_100]);
            let mut hashes = vec![None; count];
            keccak256_each(messages.clone(), |number, hash| hashes[number] = Some(hash));
            assert!(
                messages
                    .zip(hashes)
                    .all(|(message, hash)| hash == Some(keccak256(message))),
                "{count} messages"
            );
        }
    }
}
