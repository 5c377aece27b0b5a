//! Tests for page views, tree walks and page maps.

use super::*;
use crate::bolt::page::to_usize;
use crate::bolt::tests::log_file;
use crate::bolt::{Db, Error, PageError, PageId, PageKind, ReadAt, Reader};

/// Returns a file that has a branch, leaves, overflow pages and free pages.
fn sample_file() -> Vec<u8> {
    let mut db = Db::create(Vec::new(), 1024).unwrap();
    for round in 0..3_u64 {
        let mut tx = db.begin().unwrap();
        tx.create_bucket_if_not_exists(b"logs").unwrap();
        tx.create_bucket_if_not_exists(b"conf").unwrap();
        tx.put(b"conf", b"key", b"value").unwrap();
        for index in 0..40_u64 {
            let key = (round * 40 + index).to_be_bytes();
            tx.put(
                b"logs",
                &key,
                &vec![7; if index == 20 { 3_000 } else { 100 }],
            )
            .unwrap();
        }
        tx.commit().unwrap();
    }
    db.into_storage()
}

/// Returns the number of pages that have the given use.
fn count_pages(map: &PageMap, page_use: PageUse) -> u64 {
    map.runs()
        .filter(|(run_use, ..)| *run_use == page_use)
        .map(|(.., page_count)| page_count)
        .sum()
}

/// Returns the first page of the last run that has the given use.
fn last_run_start(map: &PageMap, page_use: PageUse) -> PageId {
    let (_, first, _) = map
        .runs()
        .filter(|(run_use, ..)| *run_use == page_use)
        .last()
        .unwrap();
    first
}

/// Returns, for each element of `page`, whether it is a bucket.
fn bucket_flags(reader: &Reader<&[u8]>, page: PageId) -> Vec<bool> {
    let elements = reader.page(page).unwrap().elements;
    elements.iter().map(|element| element.is_bucket).collect()
}

#[test]
fn page_map_agrees_with_page_counts_of_check() {
    let reader = Reader::open(sample_file()).unwrap();
    let page_map = reader.page_map().unwrap();
    let check = reader.check().unwrap();
    assert_eq!((check.problems.len(), page_map.damaged.len()), (0, 0));

    let pages = check.pages;
    assert_eq!(
        [
            PageUse::Meta,
            PageUse::Branch,
            PageUse::Leaf,
            PageUse::Overflow,
            PageUse::Free,
            PageUse::Freelist,
            PageUse::Lost
        ]
        .map(|page_use| count_pages(&page_map, page_use)),
        [
            2,
            pages.branch,
            pages.leaf,
            pages.overflow,
            pages.free,
            pages.freelist,
            0
        ]
    );
    assert!(
        pages.branch > 0 && pages.overflow > 0 && pages.free > 0,
        "{pages:?}"
    );
    assert_eq!(page_map.page_count(), pages.total);
}

#[test]
fn walk_visits_buckets_and_pages_from_left_to_right() {
    let reader = Reader::open(sample_file()).unwrap();
    let mut names = Vec::new();
    let mut first_keys = Vec::new();
    reader
        .walk_tree(&mut |item| {
            match item {
                TreeItem::Page(page) => {
                    if let Some((name, _)) = &page.bucket {
                        names.push(String::from_utf8(name.clone()).unwrap());
                    }
                    if page.kind == PageKind::Leaf && page.depth > 1 {
                        first_keys.push(page.keys.clone().unwrap().0);
                    }
                }
                TreeItem::Inline(_, name, _) => {
                    names.push(format!("inline {}", String::from_utf8_lossy(name)));
                }
                TreeItem::Damaged(..) => panic!("{item:?}"),
            }
            true
        })
        .unwrap();
    assert_eq!(names, ["", "inline conf", "logs"]);
    assert!(first_keys.len() > 5 && first_keys.is_sorted());
}

#[test]
fn corrupt_leaf_is_reported_and_other_pages_are_still_mapped() {
    let mut bytes = sample_file();
    let leaf = {
        let reader = Reader::open(&bytes[..]).unwrap();
        let page_map = reader.page_map().unwrap();
        page_map
            .runs()
            .filter(|(kind, ..)| *kind == PageUse::Leaf)
            .nth(3)
            .unwrap()
            .1
    };
    bytes[to_usize(leaf.0) * 1024 + 8] = 0x40;
    let page_map = Reader::open(&bytes[..]).unwrap().page_map().unwrap();
    assert_eq!(page_map.use_of(leaf), PageUse::Damaged);
    assert!(
        matches!(page_map.damaged[..], [(page, PageError::Kind { found: 0x40 })] if page == leaf)
    );
    assert!(
        page_map
            .runs()
            .filter(|(kind, ..)| *kind == PageUse::Leaf)
            .count()
            > 5
    );
    let mut depths = Vec::new();
    let reader = Reader::open(&bytes[..]).unwrap();
    reader
        .walk_tree(&mut |item| {
            match item {
                TreeItem::Page(page) if page.kind == PageKind::Leaf && page.depth > 0 => {
                    depths.push(page.depth);
                }
                TreeItem::Damaged(depth, ..) => depths.push(depth),
                _ => {}
            }
            true
        })
        .unwrap();
    assert!(
        depths.len() > 5 && depths.iter().all(|depth| *depth == depths[0]),
        "{depths:?}"
    );
}

#[test]
fn corrupt_freelist_is_reported_with_its_error() {
    let mut bytes = sample_file();
    let freelist = Reader::open(&bytes[..]).unwrap().meta().freelist.unwrap();
    bytes[to_usize(freelist.0) * 1024 + 8] = 0x40;
    let page_map = Reader::open(&bytes[..]).unwrap().page_map().unwrap();
    assert_eq!(page_map.use_of(freelist), PageUse::Damaged);
    assert!(
        matches!(page_map.damaged[..], [(page, PageError::Kind { found: 0x40 })] if page == freelist)
    );
}

#[test]
fn errors_are_kept_for_first_100_corrupt_pages() {
    let mut bytes = log_file(400, 900);
    let reader = Reader::open(&bytes[..]).unwrap();
    let mut leaves: Vec<PageId> = reader.tree_leaves(None).unwrap().iter().collect();
    leaves.retain(|leaf| *leaf != reader.meta().root.root);
    for leaf in &leaves {
        bytes[to_usize(leaf.0) * 1024 + 8] = 0x40;
    }
    let page_map = Reader::open(&bytes[..]).unwrap().page_map().unwrap();
    assert_eq!(page_map.damaged.len(), 100);
    assert!(
        leaves
            .iter()
            .all(|leaf| page_map.use_of(*leaf) == PageUse::Damaged)
    );
}

#[test]
fn each_kind_of_page_is_decoded() {
    let bytes = sample_file();
    let reader = Reader::open(&bytes[..]).unwrap();
    let page_map = reader.page_map().unwrap();

    let leaf = reader
        .page(last_run_start(&page_map, PageUse::Leaf))
        .unwrap();
    assert_eq!(leaf.elements.len(), usize::from(leaf.header.count));
    assert!(
        leaf.elements
            .iter()
            .all(|element| !leaf.bytes[element.key.clone()].is_empty() && element.child.is_none())
    );

    assert_eq!(bucket_flags(&reader, reader.meta().root.root), [true, true]);
    assert!(
        bucket_flags(
            &reader,
            reader.bucket(b"logs").unwrap().unwrap().header().root
        )
        .iter()
        .all(|is_bucket| !is_bucket)
    );
    let branch = reader
        .page(last_run_start(&page_map, PageUse::Branch))
        .unwrap();
    assert!(
        branch
            .elements
            .iter()
            .all(|element| element.child.is_some() && element.value.is_empty())
    );
    assert!(
        bucket_flags(&reader, branch.elements[0].child.unwrap())
            .iter()
            .all(|is_bucket| !is_bucket)
    );
    let freelist = reader
        .page(last_run_start(&page_map, PageUse::Freelist))
        .unwrap();
    assert_eq!(
        freelist.free.len() as u64,
        reader.check().unwrap().pages.free
    );
    assert_eq!(
        reader.page(PageId(0)).unwrap().header.kind(),
        Some(PageKind::Meta)
    );
    let mut first = vec![0; reader.geometry().page_size];
    reader.source().read_full_at(&mut first, 0).unwrap();
    assert_eq!(reader.page(PageId(0)).unwrap().bytes, first);
    assert!(matches!(
        reader.page(PageId(page_map.page_count())),
        Err(Error::Page { .. })
    ));
}

#[test]
fn elements_distinguish_buckets_values_and_children() {
    let mut db = Db::create(Vec::new(), 1024).unwrap();
    let mut tx = db.begin().unwrap();
    tx.create_bucket_if_not_exists(b"logs").unwrap();
    for key in 0..40_u8 {
        tx.put(b"logs", &[key], &[0; 100]).unwrap();
    }
    tx.commit().unwrap();
    let bytes = db.into_storage();
    let reader = Reader::open(&bytes[..]).unwrap();
    let top = reader.page(reader.meta().root.root).unwrap();
    assert_eq!(
        top.elements
            .iter()
            .map(|element| (element.is_bucket, element.child))
            .collect::<Vec<_>>(),
        [(true, None)]
    );
    let branch = reader
        .page(reader.bucket(b"logs").unwrap().unwrap().header().root)
        .unwrap();
    assert!(
        branch.elements.len() > 1
            && branch
                .elements
                .iter()
                .all(|element| !element.is_bucket && element.value.is_empty())
    );
    let leaf = reader.page(branch.elements[0].child.unwrap()).unwrap();
    assert!(!leaf.elements.is_empty());
    assert!(leaf.elements.iter().all(|element| !element.is_bucket
        && element.child.is_none()
        && element.value.len() == 100));
}

#[test]
fn page_view_has_raw_bytes_for_each_kind_of_page() {
    let bytes = Db::create(Vec::new(), 1024).unwrap().into_storage();
    let reader = Reader::open(&bytes[..]).unwrap();
    for page in 0..4 {
        let expected = &bytes[page * 1024..][..1024];
        assert_eq!(
            reader.page(PageId(page as u64)).unwrap().bytes,
            expected,
            "page {page}"
        );
    }
}

#[test]
fn each_invalid_child_reference_is_counted() {
    let mut bytes = log_file(40, 300);
    let reader = Reader::open(&bytes[..]).unwrap();
    let root = reader.bucket(b"logs").unwrap().unwrap().header().root;
    let leaves_before: Vec<PageId> = reader
        .page(root)
        .unwrap()
        .elements
        .iter()
        .filter_map(|element| element.child)
        .collect();
    // Make the first child of the branch the branch itself, and the second a page past the end of
    // the file.
    for (element, child) in [(0, root.0), (1, 1 << 40)] {
        let offset = to_usize(root.0) * 1024 + 16 + 16 * element + 8;
        bytes[offset..offset + 8].copy_from_slice(&child.to_le_bytes());
    }
    let leaves = Reader::open(&bytes[..]).unwrap().tree_leaves(None).unwrap();
    assert_eq!(leaves.damaged, 2);
    assert!(leaves_before[2..].iter().all(|page| leaves.contains(*page)));
}
