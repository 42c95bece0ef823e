//! The GEO commands, on sorted sets whose scores are geohashes. A function without a comment implements the command of
//! the same name.
//!
//! Unsorted results, and the members that ANY chooses, follow the order of the geohashes.
//!
//! | file | contents |
//! |---|---|
//! | `point` | coordinates, distances and geohashes |
//! | `area` | circles and boxes, and the cells that cover them |
//! | `query` | the arguments of a search |

mod area;
mod point;
mod query;

use crate::commands::errors::SYNTAX;
use crate::commands::geo::area::Area;
use crate::commands::geo::point::Point;
use crate::commands::geo::query::{Form, Query, position, unit_meters, visit_radius_keys};
use crate::commands::sorted_sets::sorted_set::Scored;
use crate::commands::sorted_sets::{AddOptions, SortedSet, add_members};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::reply::Reply;

/// A search holds this many members in memory, besides those that it has found.
const PAGE_MEMBERS: u64 = 128;
const RADIUS_KEYS: KeySpec = KeySpec::Movable(|args, visit| visit_radius_keys(args, 6, visit));
const BY_MEMBER_KEYS: KeySpec = KeySpec::Movable(|args, visit| visit_radius_keys(args, 5, visit));

pub(super) static TABLE: &[Command] = &[
    Command::new("geoadd", -5, KeySpec::First, WRITE, geoadd),
    Command::new("geodist", -4, KeySpec::First, READ, geodist),
    Command::new("geopos", -2, KeySpec::First, READ, |txn, args| {
        each_position(txn, args, |point| point.map_or(Reply::NilArray, Point::reply))
    }),
    Command::new("geohash", -2, KeySpec::First, READ, |txn, args| {
        each_position(txn, args, |point| point.map(Point::hash_text).map_or(Reply::Nil, Reply::bytes))
    }),
    Command::new("geosearch", -7, KeySpec::First, READ, |txn, args| search(txn, args, Form::Search)),
    Command::new("geosearchstore", -8, KeySpec::FirstTwo, WRITE, |txn, args| search(txn, args, Form::SearchStore)),
    Command::new("georadius", -6, RADIUS_KEYS, WRITE, |txn, args| search(txn, args, Form::Radius { may_store: true })),
    Command::new("georadius_ro", -6, KeySpec::First, READ, |txn, args| {
        search(txn, args, Form::Radius { may_store: false })
    }),
    Command::new("georadiusbymember", -5, BY_MEMBER_KEYS, WRITE, |txn, args| {
        search(txn, args, Form::RadiusByMember { may_store: true })
    }),
    Command::new("georadiusbymember_ro", -5, KeySpec::First, READ, |txn, args| {
        search(txn, args, Form::RadiusByMember { may_store: false })
    }),
];

fn geoadd<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let mut options = AddOptions::default();
    let mut rest = OptionReader::new(args, 2);
    let mut first = rest.position();
    while let Some(option) = rest.option() {
        match &*option {
            "NX" => options.only_new = true,
            "XX" => options.only_existing = true,
            "CH" => options.counts_changes = true,
            _ => break,
        }
        first = rest.position();
    }
    let remaining = args.len() - first;
    if remaining == 0 || !remaining.is_multiple_of(3) || (options.only_new && options.only_existing) {
        return Err(SYNTAX.into());
    }
    let mut members = Vec::new();
    for at in (first..args.len()).step_by(3) {
        let point = Point::parse(&args[at], &args[at + 1])?;
        members.push((point.score(), &args[at + 2]));
    }
    add_members(txn, &args[1], members.into_iter(), options)
}

fn distance_reply(distance: f64) -> Reply<'static> {
    Reply::bytes(format!("{distance:.4}"))
}

fn geodist<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let unit = match args.len() {
        4 => 1.0,
        5 => unit_meters(&args[4])?,
        _ => return Err(SYNTAX.into()),
    };
    let set = SortedSet::open(txn, &args[1])?;
    let Some(from) = position(txn, &set, &args[2])? else { return Ok(Reply::Nil) };
    let Some(to) = position(txn, &set, &args[3])? else { return Ok(Reply::Nil) };
    Ok(distance_reply(from.meters_to(to) / unit))
}

/// GEOPOS and GEOHASH.
fn each_position(
    txn: &mut Txn<'_>,
    args: &Args<'_>,
    reply: fn(Option<Point>) -> Reply<'static>,
) -> CommandResult<'static> {
    let set = SortedSet::open(txn, &args[1])?;
    txn.charge_items(args.len(), args.len() * size_of::<Reply<'_>>())?;
    args.from(2).map(|member| position(txn, &set, member).map(reply)).collect::<Result<_, _>>().map(Reply::Array)
}

/// A member within the area of a search.
struct Hit {
    member: Scored,
    meters: f64,
}

impl Hit {
    /// Includes spare capacity, and its place in the reply.
    fn memory(&self) -> usize {
        2 * size_of::<Hit>() + size_of::<Reply<'_>>() + self.member.name.len()
    }

    fn stored(self, query: &Query<'_>) -> Scored {
        if query.stores_distance {
            Scored { score: self.meters / query.unit_meters, ..self.member }
        } else {
            self.member
        }
    }

    fn reply(self, query: &Query<'_>) -> Reply<'static> {
        let name = Reply::Bytes(self.member.name.into());
        if !query.has_details() {
            return name;
        }
        let mut fields = vec![name];
        if query.with_distance {
            fields.push(distance_reply(self.meters / query.unit_meters));
        }
        if query.with_hash {
            fields.push(Reply::Int(self.member.score as i64));
        }
        if query.with_coordinates {
            fields.push(Point::from_score(self.member.score).reply());
        }
        Reply::Array(fields)
    }
}

/// Sorts hits by ascending distance if the query has an order, and drops those beyond its COUNT.
fn keep_best(hits: &mut Vec<Hit>, query: &Query<'_>) {
    let Some(order) = query.order else { return };
    hits.sort_by(|one, other| one.meters.total_cmp(&other.meters));
    let best = order.slice(0..hits.len() as u64, 0..query.count.unwrap_or(usize::MAX) as u64);
    hits.truncate(best.end as usize);
    hits.drain(..best.start as usize);
}

/// Returns members within an area, among them all that the query wants.
fn find(txn: &mut Txn<'_>, set: &SortedSet<'_>, area: Area, query: &Query<'_>) -> Result<Vec<Hit>, Stop> {
    let set = set.ranked(txn)?;
    let mut hits = Vec::new();
    let mut held_bytes = 0;
    let mut charged_bytes = 0;
    for scores in area.score_ranges() {
        let start = set.count_below_score(txn, scores.start as f64, false)?;
        let end = set.count_below_score(txn, scores.end as f64, false)?;
        for first in (start..end).step_by(PAGE_MEMBERS as usize) {
            for member in txn.briefly(|txn| set.range(txn, first..end.min(first + PAGE_MEMBERS)))? {
                let point = Point::from_score(member.score);
                if area.contains(point) {
                    let hit = Hit { member, meters: area.center.meters_to(point) };
                    held_bytes += hit.memory();
                    hits.push(hit);
                }
                if query.takes_any && Some(hits.len()) == query.count {
                    return Ok(hits);
                }
            }
            txn.charge_items(0, held_bytes.saturating_sub(charged_bytes))?;
            charged_bytes = charged_bytes.max(held_bytes);
            if query.count.is_some_and(|count| hits.len() / 2 >= count) {
                keep_best(&mut hits, query);
                held_bytes = hits.iter().map(Hit::memory).sum();
            }
        }
    }
    Ok(hits)
}

/// GEOSEARCH, GEOSEARCHSTORE, and the forms of GEORADIUS.
fn search<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, form: Form) -> CommandResult<'a> {
    let set = SortedSet::open(txn, &args[form.source_at()])?;
    let (query, area) = Query::parse(txn, &set, args, form)?;
    let mut hits = find(txn, &set, area, &query)?;
    keep_best(&mut hits, &query);
    if let Some(order) = query.order {
        hits = order.order(hits);
    }
    if let Some(destination) = query.destination {
        let members: Vec<Scored> = hits.into_iter().map(|hit| hit.stored(&query)).collect();
        let event = if form == Form::SearchStore { "geosearchstore" } else { "georadiusstore" };
        txn.store_result(destination, event, |txn| SortedSet::store(txn, destination, &members))?;
        return Ok(Reply::count(members.len()));
    }
    if query.has_details() {
        // Four fields, of which the last has two coordinates.
        txn.charge(0, hits.len() * 6 * size_of::<Reply<'_>>())?;
    }
    Ok(Reply::Array(hits.into_iter().map(|hit| hit.reply(&query)).collect()))
}
