//! The outages in `hale stats`, as text and as a page for a manager.

use super::{CliError, Out, Table, count, plain};
use hale_api::StatsQuery;
use hale_audit::reports::outages::{self, MAX_ROWS, advice, down, headline, tables};
use hale_model::stats::Stats;
use hale_support::text::clean;

pub(super) fn print(stats: &Stats, out: &Out) -> Result<(), CliError> {
    let Some(all) = &stats.outages else {
        return Ok(());
    };
    out.line(headline(all))?;
    out.line("")?;
    for (title, _, rows) in tables(all) {
        let mut table = Table::new([title, ">OUTAGES", ">DOWN"]);
        for (name, tally) in rows {
            table.row([
                plain(clean(name)),
                plain(count(tally.count)),
                plain(down(tally)),
            ]);
        }
        table.print(out)?;
        out.line("")?;
    }

    if !all.autonomy_by_period.is_empty() {
        let mut table = Table::new(["FIXED ALONE", ">FIRST OUTAGES", ">REPEATED OUTAGES"]);
        for (period, shares) in outages::shares(all) {
            table.row([plain(period), plain(shares.first), plain(shares.repeated)]);
        }
        table.print(out)?;
        out.line("")?;
    }
    if !all.most_paged.is_empty() {
        out.line("What woke people most often:")?;
        for outage in &all.most_paged {
            out.wrapped("  ", &clean(&outage.line()))?;
        }
        out.line("")?;
    }

    for suggestion in stats.suggestions.iter().take(out.limit(MAX_ROWS)) {
        out.wrapped("", &clean(&advice(suggestion)))?;
        suggestion
            .setting
            .lines()
            .try_for_each(|line| out.line(format!("  {}", clean(line))))?;
        out.line("")?;
    }
    Ok(())
}

pub(super) fn page(stats: &Stats, query: &StatsQuery) -> Result<String, CliError> {
    let too_old =
        || CliError::failure("the node's release counts no outages", "upgrade the voters");
    let all = stats.outages.as_ref().ok_or_else(too_old)?;
    let filters = [
        ("Host", query.filter.host.clone().map(String::from)),
        ("Service", query.service.clone().map(String::from)),
        ("Playbook", query.playbook.clone().map(String::from)),
    ];
    let filters = Vec::from_iter(
        filters
            .into_iter()
            .filter_map(|(label, name)| Some((label, name?))),
    );
    Ok(outages::page(stats, all, &filters, hale_support::now()))
}
