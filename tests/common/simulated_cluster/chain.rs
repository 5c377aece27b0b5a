//! The tree of all blocks that any sequencer has produced.

use std::fmt;

/// A block. Its time is its number multiplied by the block time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Block {
    pub(crate) number: u64,
    /// The index of the [`Segment`] that contains the block.
    segment: usize,
}

impl Block {
    /// Returns the block with this number in the history before the simulation began.
    pub(crate) fn initial(number: u64) -> Block {
        Block { number, segment: 0 }
    }

    /// Returns a placeholder that identifies the block, and is not the hash of its content.
    pub(crate) fn hash(self) -> String {
        format!("0x{:04x}{:060x}", self.segment + 1, self.number)
    }
}

impl fmt::Display for Block {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.number, self.segment)
    }
}

/// Consecutive blocks of one sequencer.
#[derive(Debug, Clone)]
struct Segment {
    parent: Block,
    last_number: u64,
    producer: usize,
    is_published: bool,
}

/// The tree of blocks. Its size depends on the number of sequencer changes, and not on its height.
#[derive(Debug, Clone)]
pub(crate) struct BlockTree {
    segments: Vec<Segment>,
    /// The first invalid block of each branch that has one.
    invalid_blocks: Vec<Block>,
}

impl BlockTree {
    pub(super) fn new() -> BlockTree {
        let history = Segment {
            parent: Block::initial(0),
            last_number: u64::MAX,
            producer: usize::MAX,
            is_published: true,
        };
        BlockTree {
            segments: vec![history],
            invalid_blocks: Vec::new(),
        }
    }

    /// Adds a child of `parent` that differs from all its other children, and returns it.
    pub(crate) fn add_child(
        &mut self,
        parent: Block,
        producer: usize,
        is_published: bool,
    ) -> Block {
        let number = parent.number + 1;
        let is_published = is_published && self.last_published(parent) == parent;
        let segment = &mut self.segments[parent.segment];
        if segment.last_number == parent.number
            && segment.producer == producer
            && segment.is_published == is_published
        {
            segment.last_number = number;
            return Block { number, ..parent };
        }
        self.segments.push(Segment {
            parent,
            last_number: number,
            producer,
            is_published,
        });
        Block {
            number,
            segment: self.segments.len() - 1,
        }
    }

    /// Returns the block with `hash`, if a sequencer has produced it.
    pub(crate) fn find(&self, hash: &str) -> Option<Block> {
        let segment = usize::from_str_radix(hash.get(2..6)?, 16).ok()?;
        let block = Block {
            number: u64::from_str_radix(hash.get(6..)?, 16).ok()?,
            segment: segment.checked_sub(1)?,
        };
        (block.number <= self.segments.get(block.segment)?.last_number).then_some(block)
    }

    /// Returns the block with `number` on the branch that ends in `head`.
    pub(crate) fn ancestor(&self, head: Block, number: u64) -> Option<Block> {
        if number > head.number {
            return None;
        }
        let mut segment = head.segment;
        while segment != 0 && number <= self.segments[segment].parent.number {
            segment = self.segments[segment].parent.segment;
        }
        Some(Block { number, segment })
    }

    /// Returns whether `block` is `head` or one of its ancestors.
    pub(crate) fn contains(&self, head: Block, block: Block) -> bool {
        self.ancestor(head, block.number) == Some(block)
    }

    pub(crate) fn are_on_one_branch(&self, first: Block, second: Block) -> bool {
        self.contains(first, second) || self.contains(second, first)
    }

    /// Returns the last block up to `head` that peers accept.
    pub(crate) fn last_published(&self, mut head: Block) -> Block {
        while !self.segments[head.segment].is_published {
            head = self.segments[head.segment].parent;
        }
        head
    }

    /// Makes every execution client but its producer's reject `block` and its descendants.
    pub(crate) fn mark_invalid(&mut self, block: Block) {
        if self.last_valid(block) == block {
            self.invalid_blocks.push(block);
        }
    }

    /// Returns the last block up to `head` that a correct execution client accepts.
    pub(crate) fn last_valid(&self, head: Block) -> Block {
        let mut invalid_blocks = self.invalid_blocks.iter();
        match invalid_blocks.find(|&&block| self.contains(head, block)) {
            Some(block) => self.ancestor(head, block.number - 1).unwrap(),
            None => head,
        }
    }

    /// Makes peers accept all blocks, as they do once a descendant has a valid signature.
    pub(crate) fn publish_all(&mut self) {
        self.invalid_blocks.clear();
        for segment in &mut self.segments {
            segment.is_published = true;
        }
    }
}
