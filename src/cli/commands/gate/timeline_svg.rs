//! Renders the timeline of a target as an SVG drawing with one row per server, and as a list.
//!
//! All lengths are in SVG user units.

use std::collections::BTreeMap;
use std::fmt::Write;

use jiff::Timestamp;

use crate::cli::render::html::escape;
use crate::gate::{CheckStart, TimelineEvent, TimelineEventKind, sequencing_periods};
use crate::text::one_line;

const DRAWING_WIDTH: f64 = 900.0;
const ROW_HEIGHT: f64 = 52.0;
/// The height of the thickest band, which marks the leader.
const BAND_HEIGHT: f64 = 14.0;
/// The x coordinate at which the time axis ends.
const AXIS_END: f64 = DRAWING_WIDTH - 20.0;
/// The approximate width of a character in a server id.
const CHARACTER_WIDTH: f64 = 7.0;
/// The height of the area above the rows, in which the names of the checks stand upright.
const CHECK_LABEL_HEIGHT: f64 = 100.0;
/// The smallest distance between the names of two checks.
const CHECK_LABEL_SPACING: f64 = 11.0;
/// The possible distances between grid lines, in seconds.
const GRID_INTERVALS: [f64; 10] = [1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0];

const LEGEND: &str = "Bands: <b class=\"k follower\">thin</b> follower, <b class=\"k \
                      candidate\">dotted</b> candidate, <b class=\"k leader\">thick</b> leader; \
                      <b class=\"k sequencing\">line below</b> sequencing. Marks: \u{25b6} \
                      started, \u{25a0} stopped, \u{25c6} block committed. A sequencer \
                      cannot publish while its op-conductor is down, so its line ends there. \
                      A dashed line shows where a check begins.";

/// Appends the drawing, which extends to `end`, and the same events as a list.
pub(super) fn write_timeline(
    html: &mut String,
    events: &[TimelineEvent],
    check_starts: &[&CheckStart],
    end: Option<Timestamp>,
) {
    let (Some(first), Some(last)) = (events.first(), events.last()) else {
        return;
    };
    let mut events_by_server: BTreeMap<&str, Vec<&TimelineEvent>> = BTreeMap::new();
    for event in events {
        events_by_server
            .entry(&event.server)
            .or_default()
            .push(event);
    }

    let longest_id_len = events_by_server.keys().map(|id| id.chars().count()).max();
    let end = end.map_or(last.time, |end| end.max(last.time));
    let axis = TimeAxis::new(first.time, end, longest_id_len.unwrap_or_default());
    let height = ROW_HEIGHT * count_to_f64(events_by_server.len()) + 30.0;

    _ = writeln!(
        html,
        "<figure>\n<svg viewBox=\"0 -{CHECK_LABEL_HEIGHT} {DRAWING_WIDTH} {}\" role=\"img\" \
         aria-label=\"timeline of {} servers over {:.1} seconds\">",
        CHECK_LABEL_HEIGHT + height,
        events_by_server.len(),
        axis.total_seconds
    );
    write_grid(html, &axis, height);
    write_final_overlap(html, &axis, &events_by_server, height);
    write_check_starts(html, &axis, check_starts, height);
    let images: Vec<&str> = events.iter().filter_map(started_image).collect();
    let mut top = 4.0;
    for (server, server_events) in &events_by_server {
        let row = ServerRow {
            axis: &axis,
            images: &images,
            center_y: top + ROW_HEIGHT / 2.0 - 6.0,
        };
        row.write(html, server, server_events);
        top += ROW_HEIGHT;
    }
    _ = writeln!(html, "</svg>\n<figcaption>{LEGEND}</figcaption>\n</figure>");

    write_event_list(html, first.time, events);
}

fn count_to_f64(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// The mapping from times to x coordinates.
struct TimeAxis {
    start: Timestamp,
    end: Timestamp,
    total_seconds: f64,
    /// The x coordinate of `start`. The server ids are to its left.
    start_x: f64,
}

impl TimeAxis {
    fn new(start: Timestamp, end: Timestamp, longest_id_len: usize) -> TimeAxis {
        let label_width = count_to_f64(longest_id_len) * CHARACTER_WIDTH;
        TimeAxis {
            start,
            end,
            total_seconds: end.duration_since(start).as_secs_f64().max(0.1),
            start_x: (label_width + 20.0).clamp(60.0, DRAWING_WIDTH / 2.0),
        }
    }

    fn seconds_since_start(&self, time: Timestamp) -> f64 {
        time.duration_since(self.start).as_secs_f64()
    }

    /// Returns the x coordinate of the time `seconds` after the start.
    fn x(&self, seconds: f64) -> f64 {
        self.start_x + (AXIS_END - self.start_x) * seconds / self.total_seconds
    }
}

/// Appends labeled vertical lines at a round interval that gives at most about ten lines.
fn write_grid(html: &mut String, axis: &TimeAxis, height: f64) {
    let interval = GRID_INTERVALS
        .into_iter()
        .find(|interval| axis.total_seconds / interval <= 10.0)
        .unwrap_or(3600.0);
    let mut seconds = 0.0;
    while seconds <= axis.total_seconds {
        let x = axis.x(seconds);
        _ = writeln!(
            html,
            "<line class=\"axis\" x1=\"{x:.1}\" y1=\"0\" x2=\"{x:.1}\" y2=\"{:.1}\"/><text \
             class=\"time\" x=\"{x:.1}\" y=\"{:.1}\">{seconds:.0} s</text>",
            height - 22.0,
            height - 6.0
        );
        seconds += interval;
    }
}

/// Marks the time for which several servers had been sequencing when the run ended.
///
/// An overlap that has ended is not marked, because every change of the leader can cause one.
fn write_final_overlap(
    html: &mut String,
    axis: &TimeAxis,
    events_by_server: &BTreeMap<&str, Vec<&TimelineEvent>>,
    height: f64,
) {
    let mut starts: Vec<Timestamp> = events_by_server
        .values()
        .flat_map(|events| sequencing_periods(events, axis.end))
        .filter(|period| period.end == axis.end)
        .map(|period| period.start)
        .collect();
    starts.sort();
    let Some(&second_start) = starts.get(1) else {
        return;
    };
    let seconds = axis.seconds_since_start(second_start);
    let x = axis.x(seconds);
    _ = writeln!(
        html,
        "<rect class=\"overlap\" x=\"{x:.1}\" y=\"0\" width=\"{:.1}\" height=\"{:.1}\"/><text \
         class=\"overlap\" x=\"{:.1}\" y=\"{:.1}\">More than one sequencer is active for {:.1} s</text>",
        AXIS_END - x,
        height - 22.0,
        AXIS_END - 6.0,
        height - 29.0,
        axis.total_seconds - seconds
    );
}

/// Appends a vertical line for the beginning of each check, which leads to the check's name.
fn write_check_starts(html: &mut String, axis: &TimeAxis, starts: &[&CheckStart], height: f64) {
    // The clock of a remote daemon, which times the events, can differ from the local one.
    let times = starts.iter().map(|start| {
        axis.seconds_since_start(start.time)
            .clamp(0.0, axis.total_seconds)
    });
    let positions = Vec::from_iter(times.map(|seconds| axis.x(seconds)));
    let label_positions = spread_labels(&positions);
    for ((start, x), label_x) in starts.iter().zip(positions).zip(label_positions) {
        _ = writeln!(
            html,
            "<path class=\"check\" d=\"M{label_x:.1} -14L{x:.1} 0V{:.1}\"/><text class=\"check\" \
             transform=\"translate({:.1} -17) rotate(-90)\">{}</text>",
            height - 22.0,
            label_x + 3.0,
            escape(&start.name)
        );
    }
}

/// Returns x coordinates near the ascending `positions`, at which labels do not overlap.
fn spread_labels(positions: &[f64]) -> Vec<f64> {
    let mut spread = positions.to_vec();
    let mut min_x = 0.0;
    for x in &mut spread {
        *x = x.max(min_x);
        min_x = *x + CHECK_LABEL_SPACING;
    }
    let mut max_x = AXIS_END;
    for x in spread.iter_mut().rev() {
        *x = x.min(max_x);
        max_x = *x - CHECK_LABEL_SPACING;
    }
    spread
}

/// The Raft state of a server during a period, or the fact that its sequencer is active.
#[derive(Debug, Clone, Copy)]
enum Activity {
    Follower,
    Candidate,
    Leader,
    Sequencing,
}

/// A period that is drawn as a horizontal band.
#[derive(Debug, Clone, Copy)]
struct Band {
    activity: Activity,
    start_seconds: f64,
}

/// The position of one server's row in the drawing.
struct ServerRow<'a> {
    axis: &'a TimeAxis,
    /// The images that were started on any server.
    images: &'a [&'a str],
    center_y: f64,
}

impl ServerRow<'_> {
    /// Appends the row. The marks come after the bands, so that they are drawn on top.
    fn write(&self, html: &mut String, server: &str, events: &[&TimelineEvent]) {
        _ = writeln!(
            html,
            "<text class=\"server\" x=\"4\" y=\"{:.1}\">{}</text>",
            self.center_y + 4.0,
            escape(&one_line(server))
        );
        self.write_bands(html, events);
        for event in events {
            self.write_mark(html, event);
        }
        self.write_versions(html, events);
    }

    /// Appends one band for each Raft state, and one for each period of sequencing.
    fn write_bands(&self, html: &mut String, events: &[&TimelineEvent]) {
        let mut raft_band = None;
        for event in events {
            let seconds = self.axis.seconds_since_start(event.time);
            let new_state = raft_state_after(&event.kind);
            if new_state.is_some() || event.kind == TimelineEventKind::Stopped {
                self.close_band(html, raft_band, seconds);
                raft_band = new_state.map(|activity| Band {
                    activity,
                    start_seconds: seconds,
                });
            }
        }
        self.close_band(html, raft_band, self.axis.total_seconds);

        for period in sequencing_periods(events, self.axis.end) {
            let band = Band {
                activity: Activity::Sequencing,
                start_seconds: self.axis.seconds_since_start(period.start),
            };
            self.close_band(html, Some(band), self.axis.seconds_since_start(period.end));
        }
    }

    /// Appends the rectangle of a band that ends at `end_seconds`, if a band is open.
    fn close_band(&self, html: &mut String, open_band: Option<Band>, end_seconds: f64) {
        let Some(Band {
            activity,
            start_seconds,
        }) = open_band
        else {
            return;
        };
        let (name, y_offset, height) = match activity {
            Activity::Follower => ("follower", -BAND_HEIGHT / 6.0, BAND_HEIGHT / 3.0),
            Activity::Candidate => ("candidate", -BAND_HEIGHT / 6.0, BAND_HEIGHT / 3.0),
            Activity::Leader => ("leader", -BAND_HEIGHT / 2.0, BAND_HEIGHT),
            Activity::Sequencing => ("sequencing", BAND_HEIGHT / 2.0 + 3.0, 3.0),
        };
        let x = self.axis.x(start_seconds);
        let y = self.center_y + y_offset;
        let width = (self.axis.x(end_seconds) - x).max(1.0);
        _ = writeln!(
            html,
            "<rect class=\"{name}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" \
             height=\"{height:.1}\"><title>{name} from {start_seconds:.1} s to {end_seconds:.1} \
             s</title></rect>"
        );
    }

    /// Appends a symbol if the event is a start, a stop or a committed block.
    fn write_mark(&self, html: &mut String, event: &TimelineEvent) {
        let symbol = match &event.kind {
            TimelineEventKind::Started { .. } => "\u{25b6}",
            TimelineEventKind::Stopped => "\u{25a0}",
            TimelineEventKind::Committed { .. } => "\u{25c6}",
            _ => return,
        };
        let seconds = self.axis.seconds_since_start(event.time);
        _ = writeln!(
            html,
            "<text class=\"mark\" x=\"{:.1}\" y=\"{:.1}\">{symbol}<title>{} at {seconds:.1} \
             s</title></text>",
            self.axis.x(seconds),
            self.center_y - BAND_HEIGHT / 2.0 - 3.0,
            escape(&describe_event(&event.kind))
        );
    }

    /// Appends a version label wherever the server starts with a different image than before.
    /// If all servers ran one image, the heading names it.
    fn write_versions(&self, html: &mut String, events: &[&TimelineEvent]) {
        if self.images.windows(2).all(|pair| pair[0] == pair[1]) {
            return;
        }
        let mut previous_image = None;
        for event in events {
            let Some(image) = started_image(event) else {
                continue;
            };
            if previous_image == Some(image) {
                continue;
            }
            previous_image = Some(image);

            let x = self.axis.x(self.axis.seconds_since_start(event.time));
            let y = self.center_y + BAND_HEIGHT / 2.0 + 16.0;
            _ = writeln!(
                html,
                "<text class=\"version\" x=\"{x:.1}\" y=\"{y:.1}\">{}</text>",
                escape(image_label(image, self.images))
            );
        }
    }
}

/// Returns the Raft state that begins with this event.
fn raft_state_after(event: &TimelineEventKind) -> Option<Activity> {
    match event {
        TimelineEventKind::Follower => Some(Activity::Follower),
        TimelineEventKind::Candidate => Some(Activity::Candidate),
        TimelineEventKind::Leader => Some(Activity::Leader),
        _ => None,
    }
}

/// Returns the image of the container that this event started.
fn started_image(event: &TimelineEvent) -> Option<&str> {
    match &event.kind {
        TimelineEventKind::Started { image } => Some(image),
        _ => None,
    }
}

/// Returns the version of `image`, or its full name if another of `images` has the same version.
fn image_label<'a>(image: &'a str, images: &[&str]) -> &'a str {
    let version = image_version(image);
    let is_ambiguous = images
        .iter()
        .any(|other| *other != image && image_version(other) == version);
    if is_ambiguous { image } else { version }
}

/// Returns the tag of an image. The tags of images that `gate` builds end with a hash of their
/// sources, which is removed.
fn image_version(image: &str) -> &str {
    let tag = image.rsplit_once(':').map_or(image, |(_, tag)| tag);
    if image.starts_with("op-conductor-init/")
        && let Some((version, _hash)) = tag.rsplit_once('-')
    {
        return version;
    }
    tag
}

/// Appends a collapsed list of all events, with their times relative to `start`.
fn write_event_list(html: &mut String, start: Timestamp, events: &[TimelineEvent]) {
    _ = writeln!(
        html,
        "<details><summary>List of {} events, starting at {start}</summary>\n<ol>",
        events.len()
    );
    for event in events {
        let seconds = event.time.duration_since(start).as_secs_f64();
        _ = writeln!(
            html,
            "<li>{seconds:.3} s: {} {}</li>",
            escape(&one_line(&event.server)),
            escape(&describe_event(&event.kind))
        );
    }
    *html += "</ol>\n</details>\n";
}

fn describe_event(event: &TimelineEventKind) -> String {
    match event {
        TimelineEventKind::Started { image } => format!("started, image {image}"),
        TimelineEventKind::Stopped => "stopped".to_owned(),
        TimelineEventKind::Follower => "follower".to_owned(),
        TimelineEventKind::Candidate => "candidate".to_owned(),
        TimelineEventKind::Leader => "leader".to_owned(),
        TimelineEventKind::Sequencing => "sequencer started".to_owned(),
        TimelineEventKind::SequencingStopped => "sequencer stopped".to_owned(),
        TimelineEventKind::Committed { block } => format!("committed block {block}"),
    }
}

#[cfg(test)]
mod tests {
    use super::TimelineEventKind::{Follower, Leader, Sequencing, SequencingStopped, Stopped};
    use super::*;

    const STARTED: TimelineEventKind = TimelineEventKind::Started {
        image: String::new(),
    };

    /// Draws the first minute of these events, each of which has its second and its server.
    fn draw(mut events: Vec<(i64, &str, TimelineEventKind)>) -> String {
        events.sort();
        let timeline: Vec<TimelineEvent> = events
            .into_iter()
            .map(|(second, server, kind)| TimelineEvent {
                time: Timestamp::from_second(second).unwrap(),
                server: server.to_owned(),
                kind,
            })
            .collect();

        let mut html = String::new();
        write_timeline(&mut html, &timeline, &[], Timestamp::from_second(60).ok());
        html
    }

    /// Draws a minute in which a sequences from the start and b from 20 s to 40 s, with more
    /// events of a. Returns the intervals of a's sequencing bands.
    fn drawn_intervals(events_of_a: &[(i64, TimelineEventKind)]) -> Vec<String> {
        let mut events = vec![
            (0, "a", Sequencing),
            (20, "b", Sequencing),
            (40, "b", SequencingStopped),
        ];
        events.extend(
            events_of_a
                .iter()
                .map(|(second, kind)| (*second, "a", kind.clone())),
        );
        let mut intervals: Vec<String> = draw(events)
            .split("<title>sequencing from ")
            .skip(1)
            .map(|rest| rest.split_once('<').unwrap().0.replace(".0 s", ""))
            .collect();
        assert_eq!(intervals.pop().unwrap(), "20 to 40");
        intervals
    }

    #[test]
    fn killed_leader_is_not_drawn_as_sequencing_until_it_leads_again() {
        let rejoins = [(18, Stopped), (25, STARTED), (26, SequencingStopped)];
        assert_eq!(drawn_intervals(&rejoins), ["0 to 18"]);
        let leads_again = [(18, Stopped), (41, STARTED), (43, Leader)];
        assert_eq!(drawn_intervals(&leads_again), ["0 to 18", "43 to 60"]);
    }

    #[test]
    fn follower_that_keeps_its_sequencer_active_is_drawn_as_an_overlap() {
        let stops_late = [(19, Follower), (22, SequencingStopped)];
        assert_eq!(drawn_intervals(&stops_late), ["0 to 22"]);
        let never_stops = [(18, Stopped), (25, STARTED), (26, Follower)];
        assert_eq!(drawn_intervals(&never_stops), ["0 to 18", "25 to 60"]);
    }

    #[test]
    fn overlap_is_marked_only_if_it_lasts_until_the_end() {
        let mut events = vec![(0, "a", Sequencing), (20, "b", Sequencing)];
        assert!(draw(events.clone()).contains("active for 40.0 s"));
        events.push((22, "a", SequencingStopped));
        assert!(!draw(events).contains("overlap"));
    }

    #[test]
    fn versions_are_labeled_only_if_they_differ() {
        let [old, new] = ["a:1", "a:2"].map(|image| TimelineEventKind::Started {
            image: image.to_owned(),
        });
        let mut events = vec![(0, "a", old.clone()), (0, "b", old)];
        assert_eq!(draw(events.clone()).matches("\"version\"").count(), 0);
        events.push((30, "b", new));
        assert_eq!(draw(events).matches("\"version\"").count(), 3);
    }

    #[test]
    fn names_of_checks_that_begin_together_stay_apart_and_inside_the_drawing() {
        let spread = spread_labels(&[100.0, 100.0, 105.0, 400.0, 879.0, 880.0]);
        assert_eq!(spread, [100.0, 111.0, 122.0, 400.0, 869.0, 880.0]);
    }

    #[test]
    fn images_with_the_same_tag_get_different_labels() {
        let images = ["a:1", "b:1", "b:2", "b:2"];
        let labels = images.map(|image| image_label(image, &images));
        assert_eq!(labels, ["a:1", "b:1", "2", "2"]);
    }

    #[test]
    fn image_version_is_the_tag_without_the_source_hash() {
        assert_eq!(
            image_version("op-conductor-init/op-conductor:v0.1.0-rc.1-0149da7cfe8a"),
            "v0.1.0-rc.1"
        );
        assert_eq!(
            image_version("example.org:5000/op-conductor:v1.20.0-rc.1"),
            "v1.20.0-rc.1"
        );
    }
}
