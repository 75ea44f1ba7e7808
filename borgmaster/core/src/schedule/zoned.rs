//! Lets `croner` search over the times of `jiff` 0.2, the version that `k8s-openapi` needs.
//!
//! The feature `jiff` of `croner` is for version 1, and would add a second `jiff` to every build.

use std::cmp::Ordering;

use croner::{CivilDateTime, CronDateTime, CronError, Resolution, Weekday};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// An instant, with the time zone in which cron expressions are matched against it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ZonedTime<'z> {
    pub instant: Timestamp,
    pub zone: &'z TimeZone,
}

impl ZonedTime<'_> {
    fn wall_clock(&self) -> DateTime {
        self.zone.to_datetime(self.instant)
    }
}

/// Converts a wall-clock time; `None` beyond the year 9999.
fn date_time_of(civil: CivilDateTime) -> Option<DateTime> {
    let [month, day, hour, minute, second] =
        [civil.month(), civil.day(), civil.hour(), civil.minute(), civil.second()]
            .map(|part| i8::try_from(part).ok());
    DateTime::new(civil.year().try_into().ok()?, month?, day?, hour?, minute?, second?, 0).ok()
}

impl CronDateTime for ZonedTime<'_> {
    fn to_civil(&self) -> CivilDateTime {
        let clock = self.wall_clock();
        let [month, day, hour, minute, second] =
            [clock.month(), clock.day(), clock.hour(), clock.minute(), clock.second()]
                .map(|part| part.unsigned_abs().into());
        CivilDateTime::from_ymd_hms(clock.year().into(), month, day, hour, minute, second)
            .expect("jiff has only valid dates")
    }

    fn civil_weekday(&self) -> Weekday {
        let days = self.wall_clock().weekday().to_sunday_zero_offset();
        Weekday::from_days_from_sunday(days.unsigned_abs().into())
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let wanted = date_time_of(civil).ok_or(CronError::InvalidDate)?;
        let candidates = self.zone.to_ambiguous_timestamp(wanted);
        let (Ok(first), Ok(last)) = (candidates.earlier(), candidates.later()) else {
            return Err(CronError::InvalidTime);
        };
        let at = |instant| Self { instant, ..*self };
        Ok(if first == last {
            Resolution::Single(at(first))
        } else if at(first).wall_clock() == wanted {
            // The clocks were set back, so they show this time twice.
            Resolution::Ambiguous(at(first), at(last))
        } else {
            Resolution::Gap
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        let instant = self.instant.checked_add(SignedDuration::from_secs(seconds)).ok()?;
        Some(Self { instant, ..*self })
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.instant.cmp(&other.instant)
    }
}
