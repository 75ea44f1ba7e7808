//! A drawing as a PDF of one page, for papers: 8 pt text, and a subset of DejaVu Sans Condensed embedded
//! as TrueType, since publishers refuse missing and Type 3 fonts. It has no date, so it can be verified.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use fauxmaster::metrics::distinct;
use pdf_writer::types::{CidFontType, FontFlags, LineJoinStyle, SystemInfo, UnicodeCmap};
use pdf_writer::{Content, Finish, Name, Pdf, Rect, Ref, Str, TextStr};
use read_fonts::{FontRef, TableProvider};
use subsetter::GlyphRemapper;

use super::drawing::{Drawing, Shape};
use super::medium::Medium;
use super::table::code_point;
use crate::number::rounded;
use crate::svg::{Anchor, Colour, Point};

/// A column and the page of ACM's and USENIX's templates: 3.33 and 7 inches.
pub(super) const COLUMN: Medium = Medium { width: 240.0, em: 8.0, panel_max: 14.0, measure };
pub(super) const TWO_COLUMNS: Medium = Medium { width: 504.0, ..COLUMN };

const FONT_NAME: &str = "DejaVuSansCondensed";
const FONT: Name<'_> = Name(b"F");
const IDENTITY: SystemInfo<'_> =
    SystemInfo { registry: Str(b"Adobe"), ordering: Str(b"Identity"), supplement: 0 };

const INTACT: &str = "the bundled font has this table, as every test of a PDF shows";

/// A glyph of the font, and its width in em.
type Glyph = (u16, f64);

static GLYPHS: LazyLock<BTreeMap<char, Glyph>> = LazyLock::new(|| {
    let font = font();
    let (widths, units) = (font.hmtx().expect(INTACT), font.head().expect(INTACT).units_per_em());
    let map = font.cmap().expect(INTACT);
    // Further on, scripts begin that need shaping; symbols come back at general punctuation.
    let characters = (' '..'\u{590}').chain('\u{1e00}'..'\u{2c00}');
    let glyphs = characters.filter_map(|character| {
        let glyph = map.map_codepoint(character)?;
        let width = f64::from(widths.advance(glyph)?) / f64::from(units);
        Some((character, (u16::try_from(glyph.to_u32()).ok().filter(|&it| it > 0)?, width)))
    });
    glyphs.collect()
});

fn font() -> FontRef<'static> {
    FontRef::new(dejavu::sans_condensed::regular()).expect(INTACT)
}

/// Returns the glyphs of a text. A character that the font lacks is spelled by its code point.
fn glyphs(text: &str) -> Vec<(char, Glyph)> {
    let spelled = text.chars().map(|it| match it {
        _ if it.is_control() => " ".to_owned(),
        _ if GLYPHS.contains_key(&it) => it.to_string(),
        _ => code_point(it),
    });
    spelled.collect::<String>().chars().map(|it| (it, GLYPHS[&it])).collect()
}

fn measure(text: &str) -> f64 {
    glyphs(text).iter().map(|(_, (_, width))| width).sum()
}

#[expect(clippy::cast_possible_truncation, reason = "lengths on a page")]
fn short(value: f64) -> f32 {
    rounded(value, 3) as f32
}

fn rgb(colour: Colour) -> [f32; 3] {
    let hex = colour.values().0;
    [1, 3, 5]
        .map(|at| short(f64::from(u8::from_str_radix(&hex[at..at + 2], 16).unwrap_or(0)) / 255.0))
}

/// The glyphs that a file uses, by their numbers in the subset.
#[derive(Default)]
struct Subset {
    numbers: GlyphRemapper,
    used: BTreeMap<u16, (char, f64)>,
}

pub(super) fn write(drawing: &Drawing, title: &str) -> Vec<u8> {
    let [catalog, pages, page, contents, info, font] = [1, 2, 3, 4, 5, 6].map(Ref::new);
    let opacities = distinct(drawing.shapes.iter().filter_map(|shape| match shape {
        Shape::Fill { opacity, .. } => Some(*opacity),
        Shape::Stroke { .. } | Shape::Text { .. } => None,
    }));
    let mut subset = Subset { numbers: GlyphRemapper::new(), ..Subset::default() };
    let mut pdf = Pdf::new();
    // The first with transparency, and one that every pdfTeX includes without a warning.
    pdf.set_version(1, 4);
    pdf.catalog(catalog).pages(pages);
    pdf.pages(pages).kids([page]).count(1);
    pdf.document_info(info).title(TextStr(title));
    pdf.stream(contents, &content(drawing, &opacities, &mut subset));
    let mut sheet = pdf.page(page);
    sheet.parent(pages).contents(contents).media_box(Rect::new(
        0.0,
        0.0,
        short(drawing.width),
        short(drawing.height),
    ));
    let mut resources = sheet.resources();
    resources.fonts().pair(FONT, font);
    let mut states = resources.ext_g_states();
    for (index, &opacity) in opacities.iter().enumerate() {
        states
            .insert(Name(format!("A{index}").as_bytes()))
            .dict()
            .pair(Name(b"ca"), short(opacity));
    }
    states.finish();
    resources.finish();
    sheet.finish();
    embed(&mut pdf, font, &subset);
    pdf.finish()
}

fn content(drawing: &Drawing, opacities: &[f64], subset: &mut Subset) -> Vec<u8> {
    let mut content = Content::new();
    let flipped = |(x, y): Point| (short(x), short(drawing.height - y));
    let trace = |content: &mut Content, paths: &[Vec<Point>]| {
        for (index, &point) in paths.iter().flat_map(|path| path.iter().enumerate()) {
            let (x, y) = flipped(point);
            if index == 0 {
                content.move_to(x, y)
            } else {
                content.line_to(x, y)
            };
        }
    };
    content.set_line_join(LineJoinStyle::RoundJoin);
    for shape in &drawing.shapes {
        content.save_state();
        match shape {
            Shape::Stroke { paths, colour, width, dash } => {
                let [red, green, blue] = rgb(*colour);
                content.set_stroke_rgb(red, green, blue).set_line_width(short(*width));
                content.set_dash_pattern(dash.iter().map(|&it| short(it)), 0.0);
                trace(&mut content, paths);
                content.stroke();
            }
            Shape::Fill { paths, colour, opacity } => {
                let ([red, green, blue], state) =
                    (rgb(*colour), opacities.iter().position(|it| it == opacity));
                content.set_parameters(Name(format!("A{}", state.unwrap_or(0)).as_bytes()));
                content.set_fill_rgb(red, green, blue);
                trace(&mut content, paths);
                content.fill_nonzero();
            }
            Shape::Text { at, text, anchor, is_turned, .. } => {
                let before = measure(text)
                    * drawing.em
                    * match anchor {
                        Anchor::Start => 0.0,
                        Anchor::Middle => 0.5,
                        Anchor::End => 1.0,
                    };
                let (x, y) =
                    flipped(if *is_turned { (at.0, at.1 + before) } else { (at.0 - before, at.1) });
                let matrix = if *is_turned {
                    [0.0, 1.0, -1.0, 0.0, x, y]
                } else {
                    [1.0, 0.0, 0.0, 1.0, x, y]
                };
                let mut codes = Vec::new();
                for (character, (glyph, width)) in glyphs(text) {
                    let number = subset.numbers.remap(glyph);
                    subset.used.entry(number).or_insert((character, width));
                    codes.extend(number.to_be_bytes());
                }
                content.begin_text().set_font(FONT, short(drawing.em)).set_text_matrix(matrix);
                content.show(Str(&codes)).end_text();
            }
        }
        content.restore_state();
    }
    content.finish().into_vec()
}

/// Writes the font with the glyphs in use, and with their characters, so that the text can be searched.
fn embed(pdf: &mut Pdf, id: Ref, subset: &Subset) {
    let [glyphs, descriptor, file, characters] = [1, 2, 3, 4].map(|it| Ref::new(id.get() + it));
    let data =
        subsetter::subset(dejavu::sans_condensed::regular(), 0, &subset.numbers).expect(INTACT);
    // Six capitals tell this subset from those of other figures in the same paper (ISO 32000, 9.6.4).
    let tag: String =
        crate::output::sha256(&data).bytes().take(6).map(|it| char::from(b'A' + it % 26)).collect();
    let name = format!("{tag}+{FONT_NAME}");
    let name = Name(name.as_bytes());
    pdf.type0_font(id)
        .base_font(name)
        .encoding_predefined(Name(b"Identity-H"))
        .descendant_font(glyphs)
        .to_unicode(characters);
    let mut cid = pdf.cid_font(glyphs);
    cid.subtype(CidFontType::Type2)
        .base_font(name)
        .system_info(IDENTITY)
        .font_descriptor(descriptor);
    cid.cid_to_gid_map_predefined(Name(b"Identity"));
    cid.widths().consecutive(1, subset.used.values().map(|it| short(it.1 * 1000.0)));
    cid.finish();
    let (head, horizontal) = (font().head().expect(INTACT), font().hhea().expect(INTACT));
    let scaled = |units: i16| f32::from(units) * 1000.0 / f32::from(head.units_per_em());
    let [left, bottom, right, top] =
        [head.x_min(), head.y_min(), head.x_max(), head.y_max()].map(scaled);
    let [ascent, descent] =
        [horizontal.ascender(), horizontal.descender()].map(|it| scaled(it.to_i16()));
    pdf.font_descriptor(descriptor)
        .name(name)
        .flags(FontFlags::SYMBOLIC)
        .bbox(Rect::new(left, bottom, right, top))
        .italic_angle(0.0)
        .ascent(ascent)
        .descent(descent)
        .cap_height(ascent)
        .stem_v(80.0)
        .font_file2(file);
    pdf.stream(file, &data).pair(Name(b"Length1"), i32::try_from(data.len()).unwrap_or(i32::MAX));
    let mut map = UnicodeCmap::new(Name(b"Custom"), IDENTITY);
    subset.used.iter().for_each(|(&number, &(character, _))| map.pair(number, character));
    pdf.cmap(characters, &map.finish());
}
