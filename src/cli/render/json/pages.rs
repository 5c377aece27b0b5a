//! The JSON output of `pages`. Keys, values and bucket names are encoded in hexadecimal.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::bolt::{
    self, BucketHeader, ElementView, Meta, MetaError, Metas, PageHeader, PageId, PageKind, PageMap,
    PageUse, PageView, TreeItem,
};
use crate::state::Database;

/// Returns the name of a page's use, as it appears in JSON.
pub(crate) fn page_use_name(page_use: PageUse) -> &'static str {
    match page_use {
        PageUse::Meta => "meta",
        PageUse::Freelist => "freelist",
        PageUse::Branch => "branch",
        PageUse::Leaf => "leaf",
        PageUse::Overflow => "overflow",
        PageUse::Free => "free",
        PageUse::Lost => "lost",
        PageUse::Damaged => "damaged",
    }
}

/// The output of `pages list`.
#[derive(Serialize)]
pub(crate) struct PageListOutput {
    page_count: u64,
    pages: Vec<PageRun>,
    damaged: Vec<CorruptPage>,
}

impl PageListOutput {
    pub(crate) fn read(database: &Database) -> Result<Self, bolt::Error> {
        let survey = database.page_map()?;
        let fills = read_page_fills(database)?;
        let mut pages = Vec::new();
        for (page_use, first, page_count) in survey.runs() {
            pages.push(PageRun {
                first: first.0,
                pages: page_count,
                r#use: page_use_name(page_use),
                fill: fills.get(&first).copied(),
            });
        }
        Ok(PageListOutput {
            page_count: survey.page_count(),
            pages,
            damaged: corrupt_pages(&survey),
        })
    }
}

/// Consecutive pages with the same use.
#[derive(Serialize)]
struct PageRun {
    /// The id of the first page.
    first: u64,
    /// The number of pages.
    pages: u64,
    r#use: &'static str,
    /// The fill level, which only branch and leaf pages have.
    #[serde(flatten)]
    fill: Option<PageFill>,
}

/// The fill level of a branch or leaf page.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct PageFill {
    /// The number of elements.
    pub(crate) elements: usize,
    /// The number of bytes in use.
    pub(crate) used_len: u64,
    /// The size of the page in bytes.
    pub(crate) len: u64,
}

/// Returns the fill level of every reachable branch and leaf page.
pub(crate) fn read_page_fills(
    database: &Database,
) -> Result<BTreeMap<PageId, PageFill>, bolt::Error> {
    let mut fills = BTreeMap::new();
    database.walk_tree(&mut |item| {
        if let TreeItem::Page(page) = item {
            fills.insert(
                page.id,
                PageFill {
                    elements: page.count,
                    used_len: page.used,
                    len: page.len,
                },
            );
        }
        true
    })?;
    Ok(fills)
}

/// A page that cannot be read, and the reason.
#[derive(Serialize)]
struct CorruptPage {
    page: u64,
    error: String,
}

fn corrupt_pages(survey: &PageMap) -> Vec<CorruptPage> {
    survey
        .damaged
        .iter()
        .map(|(page, error)| CorruptPage {
            page: page.0,
            error: error.to_string(),
        })
        .collect()
}

/// The flags that select what `pages show` prints.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ShowFlags {
    /// Whether the raw bytes of the page are included.
    pub(crate) hex: bool,
    /// Whether stored values are hidden.
    pub(crate) redact: bool,
}

/// The output of `pages show`.
#[derive(Serialize)]
pub(crate) struct PageOutput {
    page: u64,
    r#use: &'static str,
    header: Option<PageHeaderJson>,
    len: usize,
    elements: Vec<ElementJson>,
    /// The page ids that a freelist page lists.
    free: Vec<u64>,
    /// The raw bytes, if `--hex` was given without `--redact`.
    bytes: Option<String>,
}

impl PageOutput {
    pub(crate) fn read(
        database: &Database,
        id: PageId,
        flags: ShowFlags,
    ) -> Result<Self, bolt::Error> {
        let view = database.page(id)?;
        let page_use = database.page_map()?.use_of(id);
        let mut output = PageOutput {
            page: id.0,
            r#use: page_use_name(page_use),
            header: None,
            len: view.bytes.len(),
            elements: Vec::new(),
            free: Vec::new(),
            bytes: None,
        };

        // An overflow page continues a value, so even its apparent header is stored data.
        if flags.redact && page_use == PageUse::Overflow {
            return Ok(output);
        }

        output.header = Some(PageHeaderJson::new(&view.header));
        output.elements = view
            .elements
            .iter()
            .map(|element| ElementJson::new(&view, element, flags))
            .collect();
        output.free = view.free.iter().map(|page| page.0).collect();
        if flags.hex && !flags.redact {
            output.bytes = Some(const_hex::encode(&view.bytes));
        }
        Ok(output)
    }
}

/// The header of a page.
#[derive(Serialize)]
struct PageHeaderJson {
    id: u64,
    /// The page type, or `None` if the flags are invalid.
    kind: Option<&'static str>,
    flags: u16,
    count: u16,
    overflow: u32,
}

impl PageHeaderJson {
    fn new(header: &PageHeader) -> Self {
        PageHeaderJson {
            id: header.id.0,
            kind: header.kind().map(PageKind::name),
            flags: header.flags,
            count: header.count,
            overflow: header.overflow,
        }
    }
}

/// An element of a branch or leaf page.
#[derive(Serialize)]
struct ElementJson {
    key: String,
    /// The page that a branch element points to.
    child: Option<u64>,
    is_bucket: bool,
    value_len: usize,
    /// The value of a leaf element, unless values are hidden.
    value: Option<String>,
}

impl ElementJson {
    fn new(view: &PageView, element: &ElementView, flags: ShowFlags) -> Self {
        let value = if element.child.is_none() && !flags.redact {
            Some(const_hex::encode(&view.bytes[element.value.clone()]))
        } else {
            None
        };
        ElementJson {
            key: const_hex::encode(&view.bytes[element.key.clone()]),
            child: element.child.map(|page| page.0),
            is_bucket: element.is_bucket,
            value_len: element.value.len(),
            value,
        }
    }
}

/// The output of `pages tree`.
#[derive(Serialize)]
pub(crate) struct TreeOutput {
    /// The items of the tree, from the root down and from left to right.
    items: Vec<TreeItemJson>,
}

impl TreeOutput {
    pub(crate) fn read(database: &Database) -> Result<Self, bolt::Error> {
        let mut items = Vec::new();
        database.walk_tree(&mut |item| {
            items.push(TreeItemJson::new(&item));
            true
        })?;
        Ok(TreeOutput { items })
    }
}

/// A node of the B+ tree.
#[derive(Serialize)]
#[serde(tag = "item", rename_all = "lowercase")]
enum TreeItemJson {
    /// A branch or leaf page.
    Page {
        depth: usize,
        page: u64,
        kind: &'static str,
        elements: usize,
        overflow: u32,
        first_key: Option<String>,
        last_key: Option<String>,
        /// The bucket whose root is this page.
        bucket: Option<BucketJson>,
    },
    /// A bucket that is stored inside its parent's page.
    Inline { depth: usize, bucket: BucketJson },
    /// A page that cannot be read.
    Damaged {
        depth: usize,
        page: u64,
        error: String,
    },
}

impl TreeItemJson {
    fn new(item: &TreeItem<'_>) -> Self {
        match item {
            TreeItem::Page(page) => TreeItemJson::Page {
                depth: page.depth,
                page: page.id.0,
                kind: page.kind.name(),
                elements: page.count,
                overflow: page.overflow,
                first_key: page
                    .keys
                    .as_ref()
                    .map(|(first, _)| const_hex::encode(first)),
                last_key: page.keys.as_ref().map(|(_, last)| const_hex::encode(last)),
                bucket: page
                    .bucket
                    .as_ref()
                    .map(|(name, header)| BucketJson::new(name, header)),
            },
            TreeItem::Inline(depth, name, header) => TreeItemJson::Inline {
                depth: *depth,
                bucket: BucketJson::new(name, header),
            },
            TreeItem::Damaged(depth, page, error) => TreeItemJson::Damaged {
                depth: *depth,
                page: page.0,
                error: error.to_string(),
            },
        }
    }
}

/// The name and sequence number of a bucket.
#[derive(Serialize)]
struct BucketJson {
    name: String,
    sequence: u64,
}

impl BucketJson {
    fn new(name: &[u8], header: &BucketHeader) -> Self {
        BucketJson {
            name: const_hex::encode(name),
            sequence: header.sequence,
        }
    }
}

/// The output of `pages meta`.
#[derive(Serialize)]
pub(crate) struct MetaOutput {
    file_len: u64,
    /// The position in `metas` of the meta page that bbolt uses.
    live: usize,
    metas: Vec<MetaPageJson>,
}

impl MetaOutput {
    pub(crate) fn new(metas: &Metas, file_len: u64) -> Self {
        MetaOutput {
            file_len,
            live: metas.live,
            metas: metas.slots.iter().map(MetaPageJson::new).collect(),
        }
    }
}

/// A meta page, or the reason why it is invalid.
#[derive(Serialize)]
#[serde(untagged)]
enum MetaPageJson {
    Valid {
        txid: u64,
        page_size: u32,
        root: u64,
        sequence: u64,
        freelist: Option<u64>,
        high_water: u64,
    },
    Invalid {
        error: String,
    },
}

impl MetaPageJson {
    fn new(slot: &Result<Meta, MetaError>) -> Self {
        match slot {
            Ok(meta) => MetaPageJson::Valid {
                txid: meta.txid.0,
                page_size: meta.page_size,
                root: meta.root.root.0,
                sequence: meta.root.sequence,
                freelist: meta.freelist.map(|page| page.0),
                high_water: meta.high_water.0,
            },
            Err(error) => MetaPageJson::Invalid {
                error: error.to_string(),
            },
        }
    }
}

/// The output of `pages map`.
#[derive(Serialize)]
pub(crate) struct MapOutput {
    page_count: u64,
    /// The number of pages with each use.
    by_use: BTreeMap<&'static str, u64>,
    damaged: Vec<CorruptPage>,
}

impl MapOutput {
    pub(crate) fn new(survey: &PageMap) -> Self {
        let mut by_use = BTreeMap::new();
        for (page_use, _, page_count) in survey.runs() {
            *by_use.entry(page_use_name(page_use)).or_insert(0) += page_count;
        }
        MapOutput {
            page_count: survey.page_count(),
            by_use,
            damaged: corrupt_pages(survey),
        }
    }
}
