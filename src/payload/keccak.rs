//! Keccak-256 of several messages at once, one in each lane of the processor's vectors.

use hybrid_array::Array;
use keccak::{Backend, BackendClosure, Keccak, State1600};

/// Bytes that a state takes in before it is permuted.
const RATE: usize = 136;

/// Calls `done` with the number of each message and its hash, in any order.
pub(super) fn keccak256_each<'a>(
    messages: impl Iterator<Item = &'a [u8]>,
    done: impl FnMut(usize, [u8; 32]),
) {
    Keccak::new().with_backend(Messages {
        messages: messages.enumerate(),
        done,
    });
}

/// The hash of one message.
pub(super) fn keccak256(message: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    keccak256_each(std::iter::once(message), |_, its| hash = its);
    hash
}

struct Messages<M, D> {
    messages: M,
    done: D,
}

/// A message that is being hashed.
struct Lane<'a> {
    number: usize,
    rest: &'a [u8],
    /// The rest was taken in, and the next permutation gives the hash.
    ends: bool,
}

impl Lane<'_> {
    fn absorb(&mut self, state: &mut State1600) {
        if let Some((block, rest)) = self.rest.split_first_chunk() {
            add(state, block);
            self.rest = rest;
        } else {
            let mut last = [0; RATE];
            last[..self.rest.len()].copy_from_slice(self.rest);
            last[self.rest.len()] = 1;
            last[RATE - 1] |= 0x80;
            add(state, &last);
            self.ends = true;
        }
    }
}

/// Moves the stack to the top of a page of memory. The permutation keeps its vectors below that, without aligning them: across two
/// pages it takes half as long again, and a thread's stack is at the same place in each run.
#[repr(align(4096))]
struct OnTop<T>(T);

/// Calls from a frame of 16 bytes, below which those vectors are aligned: a seventh less time.
#[inline(never)]
fn apart<T>(permute: fn(&mut T), states: &mut T) {
    permute(states);
    std::hint::black_box(());
}

fn add(state: &mut State1600, block: &[u8; RATE]) {
    for (word, bytes) in state.iter_mut().zip(block.as_chunks().0) {
        *word ^= u64::from_le_bytes(*bytes);
    }
}

impl<'a, M: Iterator<Item = (usize, &'a [u8])>, D: FnMut(usize, [u8; 32])> BackendClosure
    for Messages<M, D>
{
    #[inline]
    fn call_once<B: Backend>(self) {
        let Messages { messages, mut done } = self;
        let mut messages = messages.map(|(number, rest)| Lane {
            number,
            rest,
            ends: false,
        });
        let (permute_all, permute_one) = (B::get_par_f1600(), B::get_f1600());
        let OnTop(states) = &mut OnTop(Array::<State1600, B::ParSize1600>::from_fn(|_| [0; 25]));
        let mut lanes: Array<Option<Lane<'a>>, B::ParSize1600> =
            Array::from_fn(|_| messages.next());
        loop {
            let (mut busy, mut last_busy) = (0, 0);
            for (at, (lane, state)) in lanes.iter_mut().zip(&mut *states).enumerate() {
                if let Some(lane) = lane {
                    lane.absorb(state);
                    (busy, last_busy) = (busy + 1, at);
                }
            }
            match busy {
                0 => return,
                1 => permute_one(&mut states[last_busy]),
                _ => apart(permute_all, states),
            }
            for (lane, state) in lanes.iter_mut().zip(&mut *states) {
                if let Some(Lane {
                    number, ends: true, ..
                }) = lane
                {
                    let mut hash = [0; 32];
                    for (bytes, word) in hash.as_chunks_mut().0.iter_mut().zip(&*state) {
                        *bytes = word.to_le_bytes();
                    }
                    done(*number, hash);
                    *state = [0; 25];
                    *lane = messages.next();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_ethereum() {
        let hash = |message: &str| const_hex::encode(keccak256(message.as_bytes()));
        assert_eq!(
            hash(""),
            "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"
        );
        assert_eq!(
            hash("abc"),
            "4e03657aea45a94fc7d47ba826c8d667c0d1e6e33a64a036ec44f58fa12d6c45"
        );
    }

    #[test]
    fn a_message_has_the_same_hash_whatever_is_hashed_beside_it() {
        let bytes: Vec<u8> = (0..5_000_u32)
            .map(|at| at.to_le_bytes()[0] ^ 0x5a)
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
