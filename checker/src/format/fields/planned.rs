//! The fast path for tables, JSON and EDN: maps a record without parsing it, by following the precedent of an earlier
//! record with the same pattern.
//!
//! A record without a precedent takes the general path, which alone reports errors, and may then become one. The
//! operations, the counts and the evidence about the file are the same on both paths.

use super::mapping::Mapper;
use super::plan::{Pieces, Plan};
use super::precedent::{Built, Precedent, RecordForm};
use super::profile::{Context, RecordSummary};
use super::record::{Offer, Record};
use crate::format::assembly::intervals::IntervalOperation;
use crate::hash::HashMap;

/// The number of records without a precedent after which the fast path ends, in addition to one per record with one.
const MISSES_MAX: usize = 1 << 13;
/// The maximum number of plans. A record may be compared with each.
const PLANS_MAX: usize = 16;
/// The maximum length of all patterns together, in bytes. Their precedents take about thirty times as much.
const PATTERN_BYTES_MAX: usize = 1 << 19;

/// The precedents of one plan, by pattern.
type Precedents<'a> = HashMap<Box<[u8]>, Precedent<'a>>;

/// The plans and precedents of one chunk of a file.
#[derive(Default)]
pub(crate) struct PlannedReader<'a> {
    /// Each plan and its precedents. Frequent plans move to the front.
    plans: Vec<(Plan<'a>, Precedents<'a>)>,
    pattern_bytes: usize,
    misses_left: usize,
    pieces: Pieces<'a>,
    /// The last record that was refused, and the index of the plan that took it apart into `pieces`.
    missed: Option<(Offer<'a>, Option<usize>)>,
}

impl<'a> PlannedReader<'a> {
    /// Creates a reader, which refuses all records unless `is_enabled` is true.
    pub(crate) fn new(is_enabled: bool) -> Self {
        Self { misses_left: if is_enabled { MISSES_MAX } else { 0 }, ..Self::default() }
    }

    /// Adds a record to `mapper` and returns its length, if it has a precedent.
    pub(crate) fn read(&mut self, offer: &Offer<'a>, mapper: &mut Mapper<'_, 'a>) -> Option<usize> {
        if self.misses_left == 0 {
            return None;
        }
        let mut plans = self.plans.iter().enumerate();
        let found =
            plans.find_map(|(index, (plan, _))| Some((index, plan.split(offer.text, &mut self.pieces)?)));
        if let Some((index, length)) = found
            && self.follow(index, offer, mapper).is_some()
        {
            if index > 0 {
                self.plans.swap(index - 1, index);
            }
            self.misses_left += 1;
            return Some(length);
        }
        self.misses_left -= 1;
        self.missed = Some((*offer, found.map(|(index, _)| index)));
        None
    }

    /// Maps the record that the plan at `index` has taken apart. Changes nothing if it returns `None`.
    #[inline]
    fn follow(&self, index: usize, offer: &Offer<'a>, mapper: &mut Mapper<'_, 'a>) -> Option<()> {
        let ((plan, precedents), pieces) = (&self.plans[index], &self.pieces);
        let precedent = precedents.get(pieces.pattern.as_slice()).filter(|it| it.covers(pieces))?;
        let Precedent { summary, outcome, examined, form, common } = precedent;
        match form {
            RecordForm::Event(parts) => common.add_event(parts, (plan, pieces), offer, mapper.events())?,
            RecordForm::Operation(parts) => {
                common.add_operation(parts, (plan, pieces), offer, &mut mapper.findings().intervals)?;
            }
        }
        mapper.findings().usage.tally.add(summary.tally);
        if let Some(outcome) = outcome {
            mapper.findings().outcomes.repeat(outcome, offer.offset);
        }
        for (position, number, is_position) in examined {
            let datum = plan.frame.syntax.datum(pieces.others[*position]).expect("the plan has parsed it");
            let context =
                Context { summary: *summary, offset: offer.offset, process: &common.process(pieces) };
            match is_position {
                true => mapper.profile(*number).add_position(&datum, &context),
                false => mapper.profile(*number).add(&datum, &context),
            }
        }
        Some(())
    }

    /// Makes a precedent of the record that `mapper` has just mapped, to `operation` or else to its last event.
    pub(crate) fn learn(
        &mut self,
        record: &Record<'a>,
        summary: RecordSummary,
        operation: Option<&IntervalOperation<'a>>,
        mapper: &mut Mapper<'_, 'a>,
    ) -> Option<()> {
        let (offer, index) = self.missed.take().filter(|(offer, _)| offer.offset == record.offset)?;
        // The results of writes are kept one by one.
        if self.pattern_bytes > PATTERN_BYTES_MAX || mapper.findings().results.contains_key(&record.offset) {
            return None;
        }
        let outcome = mapper.findings().outcomes.logged_at(record.offset);
        let (view, event) = mapper.review(record)?;
        let index = match index {
            Some(index) => index,
            None if self.plans.len() < PLANS_MAX => {
                let plan = Plan::new(offer, &view)?;
                plan.split(offer.text, &mut self.pieces)?;
                self.plans.push((plan, HashMap::default()));
                self.plans.len() - 1
            }
            None => return None,
        };
        let (plan, precedents) = &mut self.plans[index];
        let built = operation.map(Built::Operation).or(event.map(Built::Event))?;
        let precedent = Precedent::new((plan, &self.pieces), &view, (summary, outcome), built)?;
        self.pattern_bytes += self.pieces.pattern.len();
        precedents.insert(self.pieces.pattern.as_slice().into(), precedent);
        Some(())
    }
}
