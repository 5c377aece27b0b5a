//! The pages of a database, for programs.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Either, object};
use crate::bolt::{
    BucketHeader, Metas, PageId, PageKind, PageUse, ReadAt, Reader, Survey, TreeItem, {self},
};

/// The word for a use.
pub(crate) fn use_word(kind: PageUse) -> &'static str {
    match kind {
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

fn damaged(survey: &Survey) -> impl Serialize + use<> {
    let damage =
        |(page, error): &(PageId, _)| object! { page: page.0, error: ToString::to_string(error) };
    survey.damaged.iter().map(damage).collect::<Vec<_>>()
}

/// Of each branch and leaf: its elements, the bytes that these use, and its bytes.
pub(crate) fn fill<R: ReadAt>(
    reader: &Reader<R>,
) -> Result<BTreeMap<PageId, (usize, u64, u64)>, bolt::Error> {
    let mut found = BTreeMap::new();
    reader.walk_tree(&mut |item| {
        if let TreeItem::Page(page) = item {
            found.insert(page.id, (page.count, page.used, page.len));
        }
        true
    })?;
    Ok(found)
}

pub(crate) fn pages<R: ReadAt>(reader: &Reader<R>) -> Result<impl Serialize + use<R>, bolt::Error> {
    let (survey, found) = (reader.survey()?, fill(reader)?);
    let run = |(kind, first, pages): (PageUse, PageId, u64)| {
        let of_tree = found
            .get(&first)
            .map(|(count, used, len)| object! { elements: *count, used_len: *used, len: *len });
        object! { first: first.0, pages: pages, r#use: use_word(kind), #[serde(flatten)] of_tree: of_tree }
    };
    let pages: Vec<_> = survey.runs().map(run).collect();
    Ok(object! { page_count: survey.page_count(), pages: pages, damaged: damaged(&survey) })
}

pub(crate) fn page<R: ReadAt>(
    reader: &Reader<R>,
    page: PageId,
    hex: bool,
    redact: bool,
) -> Result<impl Serialize + use<R>, bolt::Error> {
    let (view, used_for) = (reader.page(page)?, reader.survey()?.use_of(page));
    // A part of a value, and values are hidden.
    let is_shown = !(redact && used_for == PageUse::Overflow);
    let header = &view.header;
    let header = object! {
        id: header.id.0,
        kind: header.kind().map(PageKind::name),
        flags: header.flags,
        count: header.count,
        overflow: header.overflow,
    };
    let element = |it: &bolt::ElementView| {
        object! {
            key: const_hex::encode(&view.bytes[it.key.clone()]),
            child: it.child.map(|page| page.0),
            is_bucket: it.is_bucket,
            value_len: it.value.len(),
            value: (it.child.is_none() && !redact).then(|| const_hex::encode(&view.bytes[it.value.clone()])),
        }
    };
    Ok(object! {
        page: page.0,
        r#use: use_word(used_for),
        header: is_shown.then_some(header),
        len: view.bytes.len(),
        elements: view.elements.iter().filter(|_| is_shown).map(element).collect::<Vec<_>>(),
        free: view.free.iter().filter(|_| is_shown).map(|page| page.0).collect::<Vec<_>>(),
        bytes: (hex && !redact).then(|| const_hex::encode(&view.bytes)),
    })
}

/// From the top, and from left to right.
pub(crate) fn tree<R: ReadAt>(reader: &Reader<R>) -> Result<impl Serialize + use<R>, bolt::Error> {
    let bucket = |name: &[u8], header: &BucketHeader| object! { name: const_hex::encode(name), sequence: header.sequence };
    let mut items = Vec::new();
    reader.walk_tree(&mut |item| {
        let item = match item {
            TreeItem::Page(page) => Either::One(object! {
                item: "page",
                depth: page.depth,
                page: page.id.0,
                kind: page.kind.name(),
                elements: page.count,
                overflow: page.overflow,
                first_key: page.keys.as_ref().map(|(first, _)| const_hex::encode(first)),
                last_key: page.keys.as_ref().map(|(_, last)| const_hex::encode(last)),
                bucket: page.bucket.as_ref().map(|(name, header)| bucket(name, header)),
            }),
            TreeItem::Inline(depth, name, header) => Either::Other(Either::One(
                object! { item: "inline", depth: depth, bucket: bucket(name, &header) },
            )),
            TreeItem::Damaged(depth, page, error) => Either::Other(Either::Other(object! {
                item: "damaged", depth: depth, page: page.0, error: error.to_string(),
            })),
        };
        items.push(item);
        true
    })?;
    Ok(object! { items: items })
}

pub(crate) fn metas(metas: &Metas, file_len: u64) -> impl Serialize + use<> {
    let page = |slot: &Result<bolt::Meta, bolt::MetaError>| match slot {
        Ok(meta) => Either::One(object! {
            txid: meta.txid.0,
            page_size: meta.page_size,
            root: meta.root.root.0,
            sequence: meta.root.sequence,
            freelist: meta.freelist.map(|page| page.0),
            high_water: meta.high_water.0,
        }),
        Err(error) => Either::Other(object! { error: error.to_string() }),
    };
    object! { file_len: file_len, live: metas.live, metas: metas.slots.iter().map(page).collect::<Vec<_>>() }
}

pub(crate) fn map(survey: &Survey) -> impl Serialize + use<> {
    let mut by_use = BTreeMap::new();
    survey
        .runs()
        .for_each(|(kind, _, pages)| *by_use.entry(use_word(kind)).or_insert(0) += pages);
    object! { page_count: survey.page_count(), by_use: by_use, damaged: damaged(survey) }
}
