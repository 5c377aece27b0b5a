//! Nested buckets, deep trees, and page graphs whose traversal would never end.

use op_conductor_init::bolt::{Error, PageError, PageId, ProblemKind, Reader, check};

use crate::common::bolt_corruption::{
    BoltFile, CORRUPTION_CASES, corrupt_sample_store, find_problems, new_store, sample_store,
};

/// A file that bbolt 1.4.3 wrote.
const NESTED: &[u8] = include_bytes!("../../vectors/bolt/nested.db");

#[test]
fn nested_buckets_written_by_go_are_read_and_checked() {
    let result = check(NESTED).unwrap();
    assert_eq!((result.problems, result.pages.page_size), (vec![], 1024));
    let reader = Reader::open(NESTED).unwrap();
    let outer = reader.bucket(b"outer").unwrap().unwrap();
    assert_eq!(outer.get(b"plain").unwrap().unwrap(), b"value");
    let inner = outer.bucket(b"inner").unwrap().unwrap();
    assert_eq!((inner.header().sequence, inner.is_inline()), (7, false));
    for i in 0..60 {
        assert_eq!(
            inner.get(format!("key-{i:02}").as_bytes()).unwrap(),
            Some(vec![0; 50 + i])
        );
    }

    let deepest = inner.bucket(b"deepest").unwrap().unwrap();
    assert!(deepest.is_inline());
    assert_eq!(deepest.get(b"key").unwrap().unwrap(), b"inline");
    assert!(matches!(
        outer.bucket(b"plain"),
        Err(Error::Incompatible {
            is_bucket: false,
            ..
        })
    ));
}

#[test]
fn corruption_in_a_nested_bucket_is_reported_with_its_path() {
    let reader = Reader::open(NESTED).unwrap();
    let outer = reader.bucket(b"outer").unwrap().unwrap();
    let root = outer.bucket(b"inner").unwrap().unwrap().header().root;
    let mut bytes = NESTED.to_vec();
    bytes[usize::try_from(root.0).unwrap() * 1024] ^= 1;
    let reported = check(bytes.as_slice()).unwrap().problems;
    assert_eq!(reported.len(), 1, "{reported:?}");
    assert_eq!(
        reported[0].kind,
        ProblemKind::Page(PageError::SelfId {
            found: PageId(root.0 ^ 1)
        })
    );
    assert_eq!(
        reported[0].path,
        [reader.meta().root.root, outer.header().root, root]
    );
}

#[test]
fn three_level_tree_is_read_and_checked() {
    let mut db = new_store(1024);
    let mut tx = db.begin().unwrap();
    for index in 0..3000_u64 {
        tx.put(b"logs", &index.to_be_bytes(), &[1; 40]).unwrap();
    }

    tx.commit().unwrap();
    let bytes = db.into_storage();
    let result = check(bytes.as_slice()).unwrap();
    assert_eq!(result.problems, []);
    assert!(
        result.pages.branch > 3 && result.pages.leaf > 200,
        "a root above branches: {:?}",
        result.pages
    );
    let reader = Reader::open(bytes.as_slice()).unwrap();
    let logs = reader.bucket(b"logs").unwrap().unwrap();
    let mut cursor = logs.cursor();
    let mut count = 0;
    while let Some(entry) = cursor.next().unwrap() {
        assert_eq!(entry.key, u64::to_be_bytes(count));
        count += 1;
    }

    assert_eq!(count, 3000);
}

/// Reads the bucket `logs` with a cursor, and returns the number of entries.
fn read_to_end(file: &BoltFile) -> Result<u64, Error> {
    let reader = Reader::open(file.0.as_slice())?;
    let logs = reader.bucket(b"logs")?.unwrap();
    let mut cursor = logs.cursor();
    let mut count = 0;
    while cursor.next()?.is_some() {
        count += 1;
    }
    Ok(count)
}

/// Reads the bucket `logs` of a file with the corruption case `name`.
fn read_case(name: &str) -> Result<u64, Error> {
    let (_, _, corrupt) = CORRUPTION_CASES.iter().find(|case| case.0 == name).unwrap();
    read_to_end(&corrupt_sample_store(*corrupt))
}

#[test]
fn cursor_stops_on_cycles_excessive_depth_and_shared_pages() {
    assert!(matches!(
        read_case("a pointer back up"),
        Err(Error::Cycle { .. })
    ));
    assert!(matches!(
        read_case("a tree of 70 levels"),
        Err(Error::TooDeep { .. })
    ));
    assert!(matches!(
        read_case("200^40 ways to one leaf"),
        Err(Error::TooManyPages { .. })
    ));
    let mut file = BoltFile(sample_store());
    assert_eq!(read_to_end(&file).unwrap(), 40);
    file.set_child(0, PageId(1));
    assert!(matches!(
        read_to_end(&file),
        Err(Error::Page {
            page: PageId(1),
            ..
        })
    ));
}

/// Overlapping runs of overflow pages could turn a file of 4 MiB into hundreds of MiB of reads and
/// memory.
#[test]
fn overlapping_page_runs_are_read_once() {
    let mut file = BoltFile(sample_store());
    let pages = 1000;
    let first = file.append_pages(pages);
    for page in first.0..first.0 + pages {
        let last = first.0 + pages - 1;
        file.write_branch(
            PageId(page),
            1,
            PageId(if page == last { first.0 } else { page + 1 }),
        );
        file.set_header(PageId(page), |header| {
            header.overflow = u32::try_from(last - page).unwrap();
        });
    }

    file.set_child(0, first);
    assert!(
        matches!(read_to_end(&file), Err(Error::TooManyPages { .. })),
        "the second run is one too many"
    );
    let reported = find_problems(&file);
    let shared = reported
        .iter()
        .find(|problem| problem.kind == ProblemKind::MultipleReferences)
        .unwrap();
    assert_eq!(shared.page, Some(PageId(first.0 + 1)));
}
