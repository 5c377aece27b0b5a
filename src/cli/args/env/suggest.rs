//! Suggests the intended name for a misspelled environment variable or config key.

use strsim::jaro_winkler;

use super::names::ENV_PREFIX;

/// The lowest Jaro-Winkler similarity at which a name is suggested.
const MIN_SIMILARITY: f64 = 0.8;
/// The weight of a similarity that ignores the tables of a key.
const OTHER_TABLE_WEIGHT: f64 = 0.9;

/// Returns the known variable that is most similar to `name`, ignoring their common prefix.
pub(super) fn similar_env_var<'a>(
    name: &str,
    known: impl IntoIterator<Item = &'a String>,
) -> Option<&'a String> {
    most_similar(known, |candidate| {
        jaro_winkler(without_prefix(name), without_prefix(candidate))
    })
}

/// Returns the known key that is most similar to `key`. It may be in another table.
pub(super) fn similar_config_key<'a>(key: &str, known: &'a [String]) -> Option<&'a String> {
    most_similar(known, |candidate| {
        let ignoring_tables = jaro_winkler(without_tables(key), without_tables(candidate));
        jaro_winkler(key, candidate).max(ignoring_tables * OTHER_TABLE_WEIGHT)
    })
}

/// Returns the candidate with the highest similarity, if that is high enough.
fn most_similar<'a>(
    candidates: impl IntoIterator<Item = &'a String>,
    similarity: impl Fn(&str) -> f64,
) -> Option<&'a String> {
    let (score, best) = candidates
        .into_iter()
        .map(|candidate| (similarity(candidate), candidate))
        .max_by(|(left, _), (right, _)| left.total_cmp(right))?;
    (score >= MIN_SIMILARITY).then_some(best)
}

fn without_prefix(env_var: &str) -> &str {
    env_var.strip_prefix(ENV_PREFIX).unwrap_or(env_var)
}

fn without_tables(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or_default()
}
