//! Tables, sorted and paged by the parameters `sort` and `page`. Only the rows of one page are rendered.

use client::show::grouped;
use maud::{Html, html};

use crate::query::{Problem, Query};

/// Number of rows on a page.
pub(crate) const ROW_COUNT: usize = 100;

/// Value by which a row is sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key<'a> {
    Number(u64),
    Text(&'a str),
}

type KeyOf<'a, T> = Box<dyn Fn(&T) -> Key<'a> + 'a>;

/// A column of a table of `T`.
pub(crate) struct Column<'a, T = ()> {
    title: &'static str,
    is_number: bool,
    /// Whether narrow screens leave it out.
    is_minor: bool,
    wraps: bool,
    key: Option<KeyOf<'a, T>>,
}

impl<'a, T> Column<'a, T> {
    pub(crate) const fn text(title: &'static str) -> Self {
        Self { title, is_number: false, is_minor: false, wraps: false, key: None }
    }

    pub(crate) fn number(title: &'static str) -> Self {
        Self { is_number: true, ..Self::text(title) }
    }

    pub(crate) fn prose(title: &'static str) -> Self {
        Self { wraps: true, ..Self::text(title) }
    }

    pub(crate) fn minor(self) -> Self {
        Self { is_minor: true, ..self }
    }

    pub(crate) fn by_number(self, key: impl Fn(&T) -> u64 + 'a) -> Self {
        Self { key: Some(Box::new(move |row| Key::Number(key(row)))), ..self }
    }

    pub(crate) fn by_text(self, key: impl Fn(&T) -> &'a str + 'a) -> Self {
        Self { key: Some(Box::new(move |row| Key::Text(key(row)))), ..self }
    }

    fn class(&self) -> Option<String> {
        let all = [(!self.is_number, "text"), (self.wraps, "wrap"), (self.is_minor, "minor")];
        let own: Vec<&str> = all.into_iter().filter_map(|(has, it)| has.then_some(it)).collect();
        (!own.is_empty()).then(|| own.join(" "))
    }
}

/// Renders rows as they are.
pub(crate) fn plain(
    caption: &str,
    columns: &[Column<'_>],
    rows: impl IntoIterator<Item = Vec<Html>>,
) -> Html {
    let head = html! { @for it in columns { th class=[it.class()] { (it.title) } } };
    frame(caption, columns, &head, rows.into_iter().collect())
}

/// Renders one page of a list. `usual` is its order unless `sort` says another: a title, with `-` for descending.
pub(crate) fn paged<T>(
    query: &Query,
    noun: &str,
    columns: &[Column<'_, T>],
    usual: &str,
    items: &[T],
    row: impl Fn(&T) -> Vec<Html>,
) -> Result<Html, Problem> {
    let sort = query.text("sort").unwrap_or(usual);
    let (title, is_descending) = sort.strip_prefix('-').map_or((sort, false), |it| (it, true));
    let key = columns.iter().find(|it| it.title == title).and_then(|it| it.key.as_ref());
    let key =
        key.ok_or_else(|| Problem::of_parameter("sort", "no sortable column has that name"))?;
    let page_count = items.len().div_ceil(ROW_COUNT).max(1);
    // The list may have shrunk since its link was made.
    let page = page_number(query)?.min(page_count);
    let keys = items.iter().map(key).zip(0..).collect();
    let shown = window(keys, is_descending, (page - 1) * ROW_COUNT);
    let head = html! {
        @for it in columns {
            @let is_current = it.title == title;
            @let order = if is_descending { "descending" } else { "ascending" };
            @let descends = if is_current { !is_descending } else { it.is_number };
            @let next = format!("{}{}", if descends { "-" } else { "" }, it.title);
            th class=[it.class()] aria-sort=[is_current.then_some(order)] {
                @if it.key.is_some() {
                    a href=(query.with(&[("sort", &next), ("page", "")])) { (it.title) }
                } @else { (it.title) }
            }
        }
    };
    let first = (page - 1) * ROW_COUNT;
    let caption = match page_count {
        1 => format!("{noun}: {}", items.len()),
        _ => {
            let [all, from, to] = [items.len(), first + 1, first + shown.len()].map(grouped);
            format!("{noun}: {from} to {to} of {all}")
        }
    };
    let link = |page: usize| query.with(&[("page", &page.to_string())]);
    Ok(html! {
        (frame(&caption, columns, &head, shown.iter().map(|&at| row(&items[at])).collect()))
        (pager((page > 1).then(|| link(page - 1)), (page < page_count).then(|| link(page + 1))))
    })
}

pub(crate) fn page_number(query: &Query) -> Result<usize, Problem> {
    Ok(usize::try_from(query.number("page")?.unwrap_or(1)).unwrap_or(usize::MAX).max(1))
}

pub(crate) fn pager(previous: Option<String>, next: Option<String>) -> Html {
    html! {
        @if previous.is_some() || next.is_some() {
            nav.pager aria-label="Pages" {
                @if let Some(href) = previous { a href=(href) rel="prev" { "Previous page" } }
                @if let Some(href) = next { a href=(href) rel="next" { "Next page" } }
            }
        }
    }
}

/// Returns the positions of the rows from `first` on. Selection takes linear time, so only one page is sorted.
fn window(mut keys: Vec<(Key<'_>, usize)>, is_descending: bool, first: usize) -> Vec<usize> {
    let order = |a: &(Key<'_>, usize), b: &(Key<'_>, usize)| {
        if is_descending { b.0.cmp(&a.0) } else { a.0.cmp(&b.0) }.then(a.1.cmp(&b.1))
    };
    if first + ROW_COUNT < keys.len() {
        keys.select_nth_unstable_by(first + ROW_COUNT, order);
        keys.truncate(first + ROW_COUNT);
    }
    if first > 0 {
        keys.select_nth_unstable_by(first, order);
    }
    keys[first..].sort_unstable_by(order);
    keys[first..].iter().map(|&(_, at)| at).collect()
}

fn frame<T>(caption: &str, columns: &[Column<'_, T>], head: &Html, rows: Vec<Vec<Html>>) -> Html {
    let classes: Vec<Option<String>> = columns.iter().map(Column::class).collect();
    html! {
        @if rows.is_empty() { p.no { (caption) } } @else {
            div.scroll { table {
                caption { (caption) }
                thead { tr { (head) } }
                tbody {
                    @for row in rows {
                        tr { @for (cell, class) in row.into_iter().zip(&classes) { td class=[class] { (cell) } } }
                    }
                }
            } }
        }
    }
}

/// Makes a row of values that can be rendered.
macro_rules! row {
    ($($cell:expr),+ $(,)?) => { vec![$(maud::ToHtml::to_html(&$cell)),+] };
}
pub(crate) use row;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_together_are_the_stably_sorted_list() {
        let values: Vec<u64> = (0..350).map(|it| it * 37 % 11).collect();
        for is_descending in [false, true] {
            let keys = || values.iter().map(|&it| Key::Number(it)).zip(0..).collect();
            let pages = (0..4).flat_map(|page| window(keys(), is_descending, page * ROW_COUNT));
            let mut expected: Vec<usize> = (0..values.len()).collect();
            expected.sort_by_key(|&at| if is_descending { 11 - values[at] } else { values[at] });
            assert_eq!(pages.collect::<Vec<_>>(), expected);
        }
    }
}
