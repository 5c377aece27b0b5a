use super::*;
use crate::bolt::tests::logs;
use crate::bolt::{Db, PageUse};

/// A file with a branch, leaves, overflow and free pages.
fn file() -> Vec<u8> {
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

#[test]
fn every_page_has_its_use_and_they_add_up_to_what_check_counts() {
    let reader = Reader::open(file()).unwrap();
    let survey = reader.survey().unwrap();
    let check = reader.check().unwrap();
    assert_eq!((check.problems.len(), survey.damaged.len()), (0, 0));
    let count = |wanted| {
        survey
            .runs()
            .filter(|(kind, ..)| *kind == wanted)
            .map(|(.., pages)| pages)
            .sum::<u64>()
    };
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
        .map(count),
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
    assert_eq!(survey.page_count(), pages.total);
}

#[test]
fn a_walk_visits_buckets_and_pages_from_left_to_right() {
    let reader = Reader::open(file()).unwrap();
    let (mut names, mut firsts) = (Vec::new(), Vec::new());
    let walk = &mut |item: TreeItem<'_>| {
        match item {
            TreeItem::Page(page) => {
                if let Some((name, _)) = &page.bucket {
                    names.push(String::from_utf8(name.clone()).unwrap());
                }
                if page.kind == PageKind::Leaf && page.depth > 1 {
                    firsts.push(page.keys.clone().unwrap().0);
                }
            }
            TreeItem::Inline(_, name, _) => {
                names.push(format!("inline {}", String::from_utf8_lossy(name)))
            }
            TreeItem::Damaged(..) => panic!("{item:?}"),
        }
        true
    };
    reader.walk_tree(walk).unwrap();
    assert_eq!(names, ["", "inline conf", "logs"]);
    assert!(firsts.len() > 5 && firsts.is_sorted());
}

#[test]
fn damage_is_reported_and_the_rest_is_surveyed() {
    let mut bytes = file();
    let leaf = {
        let reader = Reader::open(&bytes[..]).unwrap();
        let survey = reader.survey().unwrap();
        survey
            .runs()
            .filter(|(kind, ..)| *kind == PageUse::Leaf)
            .nth(3)
            .unwrap()
            .1
    };
    bytes[to_usize(leaf.0) * 1024 + 8] = 0x40;
    let survey = Reader::open(&bytes[..]).unwrap().survey().unwrap();
    assert_eq!(survey.use_of(leaf), PageUse::Damaged);
    assert!(
        matches!(survey.damaged[..], [(page, PageError::Kind { found: 0x40 })] if page == leaf)
    );
    assert!(
        survey
            .runs()
            .filter(|(kind, ..)| *kind == PageUse::Leaf)
            .count()
            > 5
    );
    let mut depths = Vec::new();
    let walk = &mut |item: TreeItem<'_>| {
        match item {
            TreeItem::Page(page) if page.kind == PageKind::Leaf && page.depth > 0 => {
                depths.push(page.depth)
            }
            TreeItem::Damaged(depth, ..) => depths.push(depth),
            _ => {}
        }
        true
    };
    Reader::open(&bytes[..]).unwrap().walk_tree(walk).unwrap();
    assert!(
        depths.len() > 5 && depths.iter().all(|depth| *depth == depths[0]),
        "{depths:?}"
    );
}

#[test]
fn a_damaged_freelist_has_a_reason() {
    let mut bytes = file();
    let freelist = Reader::open(&bytes[..]).unwrap().meta().freelist.unwrap();
    bytes[to_usize(freelist.0) * 1024 + 8] = 0x40;
    let survey = Reader::open(&bytes[..]).unwrap().survey().unwrap();
    assert_eq!(survey.use_of(freelist), PageUse::Damaged);
    assert!(
        matches!(survey.damaged[..], [(page, PageError::Kind { found: 0x40 })] if page == freelist)
    );
}

#[test]
fn of_many_damaged_pages_the_first_hundred_have_a_reason() {
    let mut bytes = logs(400, 900);
    let reader = Reader::open(&bytes[..]).unwrap();
    let mut leaves: Vec<PageId> = reader.tree_leaves(None).unwrap().iter().collect();
    leaves.retain(|leaf| *leaf != reader.meta().root.root);
    leaves
        .iter()
        .for_each(|leaf| bytes[to_usize(leaf.0) * 1024 + 8] = 0x40);
    let survey = Reader::open(&bytes[..]).unwrap().survey().unwrap();
    assert_eq!(survey.damaged.len(), 100);
    assert!(
        leaves
            .iter()
            .all(|leaf| survey.use_of(*leaf) == PageUse::Damaged)
    );
}

#[test]
fn a_page_is_taken_apart() {
    let bytes = file();
    let reader = Reader::open(&bytes[..]).unwrap();
    let survey = reader.survey().unwrap();
    let of = |wanted| {
        survey
            .runs()
            .filter(|(kind, ..)| *kind == wanted)
            .map(|(_, page, _)| page)
            .last()
            .unwrap()
    };
    let leaf = reader.page(of(PageUse::Leaf)).unwrap();
    assert_eq!(leaf.elements.len(), usize::from(leaf.header.count));
    assert!(
        leaf.elements
            .iter()
            .all(|it| !leaf.bytes[it.key.clone()].is_empty() && it.child.is_none())
    );
    let are_buckets = |page: PageId| {
        reader
            .page(page)
            .unwrap()
            .elements
            .iter()
            .map(|it| it.is_bucket)
            .collect::<Vec<_>>()
    };
    assert_eq!(are_buckets(reader.meta().root.root), [true, true]);
    assert!(
        are_buckets(reader.bucket(b"logs").unwrap().unwrap().header().root)
            .iter()
            .all(|is_bucket| !is_bucket)
    );
    let branch = reader.page(of(PageUse::Branch)).unwrap();
    assert!(
        branch
            .elements
            .iter()
            .all(|it| it.child.is_some() && it.value.is_empty())
    );
    assert!(
        are_buckets(branch.elements[0].child.unwrap())
            .iter()
            .all(|is_bucket| !is_bucket)
    );
    let freelist = reader.page(of(PageUse::Freelist)).unwrap();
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
        reader.page(PageId(survey.page_count())),
        Err(Error::Page { .. })
    ));
}

#[test]
fn buckets_values_and_children_are_told_apart() {
    let mut db = Db::create(Vec::new(), 1024).unwrap();
    let mut tx = db.begin().unwrap();
    tx.create_bucket_if_not_exists(b"logs").unwrap();
    (0..40_u8).for_each(|key| tx.put(b"logs", &[key], &[0; 100]).unwrap());
    tx.commit().unwrap();
    let bytes = db.into_storage();
    let reader = Reader::open(&bytes[..]).unwrap();
    let top = reader.page(reader.meta().root.root).unwrap();
    assert_eq!(
        top.elements
            .iter()
            .map(|it| (it.is_bucket, it.child))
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
                .all(|it| !it.is_bucket && it.value.is_empty())
    );
    let leaf = reader.page(branch.elements[0].child.unwrap()).unwrap();
    assert!(!leaf.elements.is_empty());
    assert!(
        leaf.elements
            .iter()
            .all(|it| !it.is_bucket && it.child.is_none() && it.value.len() == 100)
    );
}

#[test]
fn a_page_is_shown_with_its_bytes_whatever_its_kind() {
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
fn each_place_that_leads_to_no_page_counts_as_damage() {
    let mut bytes = logs(40, 300);
    let reader = Reader::open(&bytes[..]).unwrap();
    let root = reader.bucket(b"logs").unwrap().unwrap().header().root;
    let leaves_before: Vec<PageId> = reader
        .page(root)
        .unwrap()
        .elements
        .iter()
        .filter_map(|it| it.child)
        .collect();
    // The page ids in the first two elements of the branch: the branch itself, and a page behind
    // the end.
    for (element, child) in [(0, root.0), (1, 1 << 40)] {
        let at = to_usize(root.0) * 1024 + 16 + 16 * element + 8;
        bytes[at..at + 8].copy_from_slice(&child.to_le_bytes());
    }
    let leaves = Reader::open(&bytes[..]).unwrap().tree_leaves(None).unwrap();
    assert_eq!(leaves.damaged, 2);
    assert!(leaves_before[2..].iter().all(|page| leaves.contains(*page)));
}
