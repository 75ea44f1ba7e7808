//! Applies every form in which people write tables to every kind of table, and follows the advice of each message.

use std::collections::BTreeMap;

use traces::series::SeriesOptions;
use traces::series::carbon::read_carbon;
use traces::series::spot::read_spot_supply;
use traces::usage::table::read_usage;
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions};
use traces_tables::mapped::pasteable;
use traces_tables::rows::FIELD_BYTES_MAX;

use crate::testing::{folder_with, message, notes, workbook};

/// One kind of table. The texts have two rows each, and all mean the same as `plain`.
struct Sample {
    prefix: &'static str,
    plain: &'static str,
    /// With other units in the header, in the values, and in a row of their own.
    with_units: [&'static str; 3],
    totals: &'static str,
    /// A header whose names are not recognised, but look like the fields.
    unusual_header: &'static str,
    /// A row with the key of the first, but another value.
    conflicting: Option<&'static str>,
}

const JOBS: &str =
    "id,submit,duration,cpu,ram_gib\na,2025-03-04 00:00,3600,2,4\nb,2025-03-04 01:00,7200,4,8";

const SAMPLES: [Sample; 7] = [
    Sample {
        prefix: "",
        plain: JOBS,
        with_units: [
            "id,submit,Duration (h),cpu,RAM [MiB]\na,2025-03-04 00:00,1,2,4096\nb,2025-03-04 01:00,2,4,8192",
            "id,submit,duration,cpu,ram\na,2025-03-04 00:00,1h,2 vCPUs,4 GiB\nb,2025-03-04 01:00,120min,4 cores,8192Mi",
            "id,submit,duration,cpu,ram\n,UTC,(h),#,[GiB]\na,2025-03-04 00:00,1,2,4\nb,2025-03-04 01:00,2,4,8",
        ],
        totals: "Total,,10800,6,12",
        unusual_header: "id,Job submitted on,Total runtime,processors_req,Memory wanted",
        conflicting: None,
    },
    Sample { prefix: "machine.", conflicting: None, ..CATALOGUE },
    CATALOGUE,
    Sample {
        prefix: "carbon.",
        plain: "time,grid\n2025-03-04 00:00,500\n2025-03-04 01:00,250",
        with_units: [
            "time,kgCO₂eq/kWh\n2025-03-04 00:00,0.5\n2025-03-04 01:00,0.25",
            "time,grid\n2025-03-04 00:00,0.5 kg/kWh\n2025-03-04 01:00,250 gCO2/kWh",
            "time,grid\n,t/MWh\n2025-03-04 00:00,0.5\n2025-03-04 01:00,0.25",
        ],
        totals: "Average,375",
        unusual_header: "Period start,grid",
        conflicting: Some("2025-03-04 00:00,7"),
    },
    Sample {
        prefix: "spot.",
        plain: "time,small\n2025-03-04 00:00,5\n2025-03-04 01:00,2",
        with_units: [
            "Time (h),small\n0,5\n1,2",
            "time,small\n2025-03-04T01:00+01:00,5\n2025-03-04T01:00Z,2",
            "time,small\nmin,machines\n0,5\n60,2",
        ],
        totals: "Sum,7",
        unusual_header: "Valid from,Machines available",
        conflicting: Some("2025-03-04 00:00,7"),
    },
    Sample {
        prefix: "speeds.",
        plain: "kind,machine_type,speed\nbert,t4,1\nbert,a100,4",
        with_units: [
            "kind,machine_type,Speed (steps/min)\nbert,t4,60\nbert,a100,240",
            "kind,machine_type,speed\nbert,t4,1x\nbert,a100,240 it/min",
            "kind,machine_type,speed\n,,samples/min\nbert,t4,60\nbert,a100,240",
        ],
        totals: "Total,,5",
        unusual_header: "Model name,GPU,Throughput",
        conflicting: Some("bert,t4,7"),
    },
    Sample {
        prefix: "usage.",
        plain: "id,time,cpu,ram_gib\na,2025-03-04 00:00,1,2\na,2025-03-04 01:00,2,3",
        with_units: [
            "id,time_h,cpu_milli,ram_mib\na,0,1000,2048\na,1,2000,3072",
            "id,time,cpu,ram\na,0,1000m,2Gi\na,3600,2 cores,3 GiB",
            "id,time,cpu,ram\n,h,%,GiB\na,0,100,2\na,1,200,3",
        ],
        totals: "Total,,3,5",
        unusual_header: "Pod,Sample time,CPU usage,Memory used",
        conflicting: Some("a,2025-03-04 00:00,7,2"),
    },
];

const CATALOGUE: Sample = Sample {
    prefix: "catalogue.",
    plain: "name,cpu,ram_gib,price,idle,peak\nsmall,8,32,0.5,250,500\nlarge,16,64,2,500,1000",
    with_units: [
        "name,vCPU,Memory (MiB),Price ($/day),Idle (kW),Peak power (kW)\nsmall,8,32768,12,0.25,0.5\nlarge,16,65536,48,0.5,1",
        "name,cpu,ram,price,idle,peak\nsmall,8 vCPUs,32 GiB,€0.50,250 W,0.5kW\nlarge,16,64Gi,\"1,460.00 EUR monthly\",500W,1 kW",
        "name,cpu,ram,price,idle,peak\n,cores,GiB,$/day,kW,W\nsmall,8,32,12,0.25,500\nlarge,16,64,48,0.5,1000",
    ],
    totals: "Grand Total,24,96,2.5,750,1500",
    unusual_header: "name,Cores per node,Installed memory,Cost per hour,Watts when idle,TDP",
    conflicting: Some("small,8,32,7,250,500"),
};

/// What reading a table gave.
struct Outcome {
    /// All that the table decides, whatever the order of its rows; `None` after an error.
    content: Option<Vec<String>>,
    /// The error, or the notes and warnings.
    said: String,
}

fn jobs_and_machines(history: &History) -> Vec<String> {
    let jobs = history
        .cell
        .tasks()
        .zip(history.unhindered_us())
        .map(|((_, job, task), span)| format!("{} {:?} {span:?}", job.name, task.limit));
    let machines = history
        .cell
        .machines
        .iter()
        .map(|machine| format!("{:?} {:?}", machine.capacity, machine.attributes));
    jobs.chain(machines).collect()
}

impl Sample {
    fn try_read(
        &self,
        folder: &str,
        columns: &[String],
        read: ReadOptions,
    ) -> Result<Outcome, TraceError> {
        let path = format!("{folder}/table");
        let mut source = match self.prefix {
            "" => format!("jobs:{path} --cluster 1:cpu=8,ram=32Gi"),
            "machine." => format!("jobs:{path},{folder}/jobs"),
            "catalogue." => format!("jobs:{folder}/jobs --catalogue {path}"),
            "spot." => format!("jobs:{folder}/jobs --cluster 1:cpu=8,type=small,spot=true,max=9"),
            _ => format!("jobs:{folder}/jobs --cluster 1:cpu=8,ram=32Gi"),
        };
        source.extend(columns.iter().flat_map(|choice| [" --columns ", choice]));
        let mut history = traces::history(&source, read, HistoryOptions::default())?;
        let options = SeriesOptions {
            table: traces::name::TraceName::new(&source).table_options(read),
            start: None,
        };
        let (own, remarks) = match self.prefix {
            "carbon." => read_carbon(&path, None, &history, &options)
                .map(|(series, remarks)| (format!("{series:?}"), Some(remarks)))?,
            "spot." => read_spot_supply(&path, &history, &options)
                .map(|(all, remarks)| (format!("{all:?}"), Some(remarks)))?,
            "speeds." => {
                let mut rows = BTreeMap::new();
                let remarks = traces::speeds::read(&path, &mut rows, &options.table)?;
                (format!("{rows:?}"), Some(remarks))
            }
            "usage." => {
                read_usage(
                    &[path],
                    &mut history,
                    None,
                    &options.table,
                    traces::stream::Sizes::USUAL,
                )?;
                (
                    format!(
                        "{:?}",
                        history.usage.as_ref().unwrap().curve(history.lives[0].key).steps()
                    ),
                    None,
                )
            }
            _ => (history.log.origin_us.to_string(), None),
        };
        let warnings = remarks.map(|remarks| remarks.note_in(&mut history)).unwrap_or_default();
        let mut content = jobs_and_machines(&history);
        content.push(own);
        content.sort();
        content.dedup();
        Ok(Outcome {
            content: Some(content),
            said: format!("{}\n{}", notes(&history), warnings::texts(&warnings).join("\n")),
        })
    }

    fn read(&self, bytes: impl AsRef<[u8]>, columns: &[String], lenient: bool) -> Outcome {
        let folder = folder_with(&[("table", bytes.as_ref()), ("jobs", JOBS.as_bytes())]);
        let read = self.try_read(folder.path().to_str().unwrap(), columns, ReadOptions { lenient });
        read.unwrap_or_else(|error| Outcome { content: None, said: message(&error, folder.path()) })
    }

    /// Asserts that a table means the same as the plain one, and that it is reported with these words.
    #[track_caller]
    fn assert_same(&self, outcome: &Outcome, words: &str) {
        let plain = self.read(self.plain, &[], false);
        assert!(plain.content.is_some(), "{}", plain.said);
        assert_eq!(outcome.content, plain.content, "{}: {}", self.prefix, outcome.said);
        assert!(outcome.said.contains(words), "{}: no {words:?} in {}", self.prefix, outcome.said);
    }

    /// Adds what the messages advise, as a user would paste it, until they advise nothing more.
    #[track_caller]
    fn follow_advice(&self, text: &str) {
        let mut columns: Vec<String> = Vec::new();
        loop {
            let outcome = self.read(text, &columns, false);
            let Some((_, advice)) = outcome.said.split_once("add --columns ") else {
                assert!(!columns.is_empty(), "{text}: no advice in {}", outcome.said);
                return self.assert_same(&outcome, "");
            };
            let choice =
                advice.split([' ', '\n']).next().unwrap().trim_end_matches([',', ';']).to_owned();
            assert!(
                !columns.contains(&choice),
                "{text}: the advice does not help: {}",
                outcome.said
            );
            columns.push(choice);
        }
    }

    fn lines(&self) -> [&'static str; 3] {
        self.plain.lines().collect::<Vec<_>>().try_into().unwrap()
    }
}

#[test]
fn every_kind_of_table_is_read_in_every_form() {
    for sample in &SAMPLES {
        let Sample { prefix, plain, totals, .. } = sample;
        let [header, first, second] = sample.lines();
        let check =
            |text: &str, words: &str| sample.assert_same(&sample.read(text, &[], false), words);
        check(plain, &format!("table: columns {prefix}"));
        check(&format!("Our cluster\nExported,2025-04-01\n\n{plain}"), "Our cluster");
        check(&format!("{plain}\n{totals}"), "1 rows of totals, left out");
        check(&format!("{header}\n{second}\n{first}"), "");
        check(&format!("remark,{header}\nnew,{first}\nold,{second}"), "unread columns: remark");
        check(&plain.replace(',', ";").replace('.', ","), "");
        check(
            &format!("{header}\n{}\n{first}\n{second}", ",-".repeat(header.matches(',').count())),
            "units",
        );
        for date in ["4 March 2025", "04-Mar-25", "Mar 4 2025"] {
            check(&plain.replace("2025-03-04", date), "");
        }
        for (text, words) in
            sample.with_units.into_iter().zip(["", "", "read as the columns' units"])
        {
            check(text, words);
        }

        let book = workbook(&[("About", "Made by the lab"), ("Data", plain)]);
        sample.assert_same(&sample.read(book, &[], false), "the sheet \"Data\" is read");
        let book = workbook(&[("Draft", &format!("{header}\n{first}")), ("Final", plain)]);
        sample.assert_same(
            &sample.read(book, &[format!("{prefix}sheet=Final")], false),
            "and not \"Draft\"",
        );

        let with_wrong_row = format!(
            "{header}\n{first}\n{}\n{second}",
            header.split(',').map(|_| "7?").collect::<Vec<_>>().join(",")
        );
        assert!(
            sample.read(&with_wrong_row, &[], false).said.starts_with("table:3: field"),
            "{prefix}"
        );
        sample.assert_same(&sample.read(&with_wrong_row, &[], true), "1 wrong rows");

        sample.follow_advice(&format!("{}\n{first}\n{second}", sample.unusual_header));
        if plain.contains("2025") {
            sample.follow_advice(
                &plain
                    .replace("2025-03-04 00:00", "45720")
                    .replace("2025-03-04 01:00", "45720.041666666664"),
            );
            sample.follow_advice(&plain.replace("2025-03-04", "4/3/2025"));
            sample.follow_advice(
                &plain
                    .replace("2025-03-04 00:00", "1741046400000")
                    .replace("2025-03-04 01:00", "1741050000000"),
            );
        }
        if let Some(other) = sample.conflicting {
            let text =
                format!("Site name,{header}\nOld Town,{first}\nwest,{other}\nOld Town,{second}");
            assert!(
                sample.read(&text, &[], true).said.contains(r#"the values "Old Town", "west""#),
                "{prefix}"
            );
            sample.follow_advice(&text);
        }
        let two_sites = format!("site,{header}\neast,{first}\nwest,{first}\neast,{second}");
        let of_site =
            |site| sample.read(&two_sites, &[format!("{prefix}where=site:{site}")], false);
        sample.assert_same(&of_site("east"), "1 rows that `where`");
        assert!(of_site("north").said.contains(r#""site" has "east", "west""#), "{prefix}");

        let too_long = sample
            .read(format!("{plain}\n{}{first}", "x".repeat(FIELD_BYTES_MAX)), &[], false)
            .said;
        assert!(
            too_long.starts_with("table:4: field") && too_long.contains("more than the limit"),
            "{too_long}"
        );
    }
}

#[test]
fn one_workbook_can_hold_all_tables() {
    let names = ["Jobs", "Nodes", "Prices", "Carbon", "Spot", "Speeds", "Usage"];
    let sheets: Vec<(&str, &str)> =
        names.into_iter().zip(SAMPLES.map(|sample| sample.plain)).rev().collect();
    for (sample, name) in SAMPLES.iter().zip(names) {
        sample.assert_same(
            &sample.read(workbook(&sheets), &[], false),
            &format!("the sheet {name:?} is read"),
        );
    }
}

#[test]
fn jobs_may_have_the_names_of_totals() {
    let jobs = "id,submit,duration\na,0,1\nb,0,1\nsum,0,2\ntotal,0,9\nmean,0,1";
    assert_eq!(
        SAMPLES[0].read(jobs, &[], false).content.unwrap().len(),
        5 + 2,
        "five jobs, the machine and the clock"
    );
    assert!(
        SAMPLES[0].read(format!("{jobs}\nsum,0,soon"), &[], false).said.contains("is no duration")
    );
}

#[test]
fn a_newly_known_column_does_not_make_an_old_table_fail() {
    let outcome =
        CATALOGUE.read("type,cpu,Instance Memory,Price ($/h)\na,8,32,on request", &[], false);
    assert!(
        outcome.content.is_some()
            && outcome.said.contains("add --columns catalogue.ram=Instance_Memory"),
        "{}",
        outcome.said
    );
}

#[test]
fn prices_in_two_currencies_are_refused() {
    let said = CATALOGUE.read("type,cpu,price\na,8,$1\nb,8,1 €", &[], false).said;
    assert_eq!(said, "table:3: field `price`: \"1 €\" is in another currency than an earlier row");
}

#[test]
fn a_price_list_needs_a_region_only_if_the_regions_differ() {
    let header = "InstanceType,AcceleratorName,AcceleratorCount,vCPUs,MemoryGiB,Price,SpotPrice,Region,AvailabilityZone";
    let alike = format!(
        "{header}\ng,T4,1.0,8,32,1,0.3,east,east-a\ng,T4,1.0,8,32,1,0.4,east,east-b\ng,T4,1.0,8,32,1,0.3,west,west-a"
    );
    let others =
        ",V100,1,,,2,1,east,east-a\npart,L4,0.25,8,32,1,1,east,east-a\nnew,,,8,32,,,east,east-a";
    let said = CATALOGUE.read(format!("{alike}\n{others}"), &[], false).said;
    for words in [
        "1 type with 8 cores, 32 GiB of memory and 1 GPUs, for 1 per hour",
        "1 rows without a type",
        "1 rows with a fraction",
        "1 rows without a price",
    ] {
        assert!(said.contains(words), "{said}");
    }
    for row in ["g,T4,1.0,8,32,2,0.3,north,north-a", "c,,,8,32,1,0.3,west,west-a"] {
        let said = CATALOGUE.read(format!("{alike}\n{row}"), &[], false).said;
        assert!(said.ends_with("add --columns catalogue.where=Region:east"), "{said}");
    }
    let spot = ["catalogue.price=SpotPrice,catalogue.where=Region:east".to_owned()];
    assert!(
        CATALOGUE
            .read(alike, &spot, false)
            .said
            .ends_with("catalogue.where=AvailabilityZone:east-a")
    );
}

#[test]
fn a_carbon_export_needs_a_choice_among_its_intensities_and_a_plausible_unit() {
    let carbon = &SAMPLES[3];
    let header = "Datetime (UTC),Zone id,Carbon intensity gCO₂eq/kWh (direct),Carbon intensity gCO₂eq/kWh (Life cycle),Renewable (RE%)";
    carbon.follow_advice(&format!(
        "{header}\n2025-03-04 00:00:00,DE,500,560,20\n2025-03-04 01:00:00,DE,250,300,60"
    ));
    carbon.follow_advice("time,moer\n2025-03-04 00:00,0.5\n2025-03-04 01:00,0.25");
    let by_row = "point_time,value,units\n2025-03-04 00:00,0.5,kg_co2_per_kwh\n2025-03-04 01:00,0.25 kg/kWh,kg/kWh";
    carbon.assert_same(&carbon.read(by_row, &[], false), "carbon.unit=units");
}

#[test]
fn doubtful_tables_are_read_rightly_or_doubted_aloud() {
    let [_, machines, catalogue, carbon, _, speeds, _] = &SAMPLES;
    for (sample, rows, choice, words) in [
        (machines, "note,name,cpu|8 cores total,a,8|x,b,8", "", "2 machines with 16 cores"),
        (machines, "name,count,cpu|a,2,8|b,3,8|All nodes,5,40", "", "5 machines with 40 cores"),
        (machines, "name,cpu|a,8|b,16|,24|Average,12", "", "2 rows of totals"),
        (machines, "name,count,cpu|a,2,8|b,3,8|cluster,5,40", "", "may be totals"),
        (machines, "partition,count,cpu|short,2,8|long,2,16|all,4,32", "", "176 cores"),
        (machines, "name,cpu,Price (USD)|a,8,12000", "", "unread columns: Price (USD)"),
        (catalogue, "type,cpu|small,2|large,6|average,4", "", "3 types"),
        (catalogue, "type,cpu,prices|a,4,0.5", "", "for 0.5 per hour"),
        (
            catalogue,
            "type,cpu,price_min|a,4,\"0,5\"",
            "catalogue.price=price_min",
            "for 0.5 per hour",
        ),
        (
            catalogue,
            "type;cpu;price|a;4;1.460 €/month|b;2;730,00 €/month",
            "",
            "for 1 to 2 per hour",
        ),
        (
            catalogue,
            "type,cpu,Price (cents/h)|a,4,50",
            "catalogue.price=Price_cents_h",
            "is no known unit",
        ),
        (speeds, "kind,type,speed (s/it)|k,t,4", "speeds.speed=speed_s_it", "is no known unit"),
        (speeds, "kind,type,batch,speed|k,t,32,1|k,t,64,2", "", "speeds.where=batch:32"),
        (
            carbon,
            "time,value,unit|0,0.4,kg/kWh|60,0.4,",
            "",
            "1 rows whose unit is empty or unknown",
        ),
        (carbon, "time,Renewable %,Carbon intensity|0,40,", "", "`Carbon intensity`: has no value"),
        (carbon, "time,intensity (gCO2/MJ)|0,90", "", "its unit is none of"),
        (carbon, "time,moer|0,900", "", "carbon.intensity=moer:lb/MWh"),
        (carbon, "hour,intensity|0,100", "", "carbon.time=hour:h"),
        (carbon, "time,zone,intensity|0,DE,400|60,FR,50", "", "carbon.where=zone:FR"),
    ] {
        let choices = Vec::from_iter(choice.split_terminator(',').map(str::to_owned));
        let said = sample.read(rows.replace('|', "\n"), &choices, false).said;
        assert!(said.contains(words), "{rows}: {said}");
    }
}

#[test]
fn of_two_columns_that_fit_a_field_the_likelier_is_read_and_the_other_is_named() {
    let [jobs, machines, ..] = &SAMPLES;
    let with_cores =
        |header: &str, values: &str| format!("submit,duration,{header}\n0,60,{values}");
    let two_cores = jobs.read(with_cores("cpu", "2"), &[], false).content;

    let workflow = jobs.read(with_cores("%cpu,cpus", "97.0,2"), &[], false);
    assert_eq!(workflow.content, two_cores);
    assert!(
        workflow.said.contains(r#"from the column "cpus", but "%cpu" also fits"#),
        "{}",
        workflow.said
    );

    let inventory = machines.read("Host,# CPU,Cores per CPU,# Cores\nesx,2,8,16", &[], false).said;
    assert!(
        inventory.contains("with 16 cores") && inventory.contains("--columns machine.cpu=CPU"),
        "{inventory}"
    );

    let equal =
        jobs.read(with_cores("cpu,cpu_milli,user,owner", "2,2000,ann,ann"), &[], false).said;
    assert!(!equal.contains("also fits"), "{equal}");

    let twins = jobs.read(with_cores("cpu,cpu %", "2,97"), &[], false).said;
    assert!(twins.contains("--columns cpu='cpu %'"), "{twins}");
}

#[test]
fn a_unit_in_a_header_is_read_or_doubted() {
    let jobs = &SAMPLES[0];
    let read = |column: &str, value: &str, choices: &[String]| {
        jobs.read(format!("submit,duration,{column}\n0,60,{value}"), choices, false)
    };
    for (column, value) in [("CPU (millicores)", "500"), ("CPU (%)", "50"), ("cpu", "50%")] {
        assert_eq!(read(column, value, &[]).content, read("cpu", "0.5", &[]).content, "{column}");
    }
    assert!(read("CPU (millicores)", "many", &[]).content.is_none());
    assert!(read("CPU (millicores)", "many", &["cpu=-".to_owned()]).content.is_some());

    assert_eq!(read("gpu_pct", "85", &[]).content, read("remark", "85", &[]).content);
    assert!(read("CPU (MHz)", "900", &[]).said.contains(r#"is not read, because its unit "MHz""#));

    for (column, is_doubted) in [("CPU (shares)", true), ("cpu_mhz", true), ("CPU (total)", false)]
    {
        let said = read(column, "2", &[format!("cpu={}", pasteable(column))]).said;
        assert_eq!(said.contains("is not understood"), is_doubted, "{said}");
    }
}

#[test]
fn one_error_advises_all_missing_columns_and_units() {
    for sample in SAMPLES.iter().filter(|sample| ["", "usage."].contains(&sample.prefix)) {
        let [_, first, second] = sample.lines();
        let text = format!("{}\n{first}\n{second}", sample.unusual_header);
        let said = sample.read(&text, &[], false).said;
        let (_, advice) = said.split_once("add --columns ").unwrap();
        let advice = advice.split([' ', ';']).next().unwrap();
        sample.assert_same(&sample.read(&text, &[advice.to_owned()], false), "");
    }
    let said = SAMPLES[0].read("submit,duration,mem,disk\n0,60,2048,20", &[], false).said;
    assert!(said.contains("add --columns ram=mem:MiB,disk=disk:GiB "), "{said}");
}

#[test]
fn columns_may_be_separated_by_blanks() {
    let jobs = &SAMPLES[0];
    let plain = jobs.read("id,submit,duration\na,0,60\nb,5,60", &[], false).content;
    for text in [
        "id  submit duration\n a  0  60\nb 5\t60",
        "-- History --  of today\nid submit duration\na 0 60\nb 5 60",
    ] {
        assert_eq!(jobs.read(text, &[], false).content, plain, "{text}");
    }
    assert!(SAMPLES[1].read("CPU cores\n8 vCPUs\n4 vCPUs", &[], false).said.contains("12 cores"));
    assert!(jobs.read("a,0,60\nb,5,60", &[], false).said.contains("the header may be missing"));
}

#[test]
fn a_price_list_may_have_the_model_next_to_the_number_of_gpus() {
    let rows = "API Name,Instance Memory,vCPUs,GPUs,price\nG4,28 GiB,4,1X T4,1\nS6,55 GiB,6,1/6X A10,1\nL9,90 GiB,9,8x A100 (NVlink),9";
    let said = CATALOGUE.read(rows, &[], false).said;
    assert!(
        said.contains("2 types")
            && said.contains("1 to 8 GPUs")
            && said.contains("1 rows with a fraction"),
        "{said}"
    );
    assert!(CATALOGUE.read("type,cpu\na,2x Xeon", &[], false).said.contains("is not a number"));
}

#[test]
fn a_host_range_that_is_too_large_is_refused() {
    let read = |name: &str| SAMPLES[1].read(format!("name,cpu\n\"{name}\",8"), &[], false).said;
    for name in [
        "n[1-2000000]",
        "r[1-2000]n[1-2000]",
        "a[1-600000],b[1-600000]",
        "n[1-99999999999999999999]",
    ] {
        assert!(read(name).ends_with("names more than 1000000 machines"), "{}", read(name));
    }
    assert!(read("n[old]").contains("1 machine with"));
    assert!(read("n[1-3, 5]").contains("4 machines with"));
    assert!(read("n[3-1]").contains("host range is malformed"), "{}", read("n[3-1]"));
}

#[test]
fn a_list_of_values_that_is_cut_states_no_count_of_the_rest() {
    let carbon = &SAMPLES[3];
    let rows: Vec<String> = (0..1200).map(|zone| format!("{zone},Z{zone:04},400")).collect();

    let said = carbon.read(format!("time,zone,intensity\n{}", rows.join("\n")), &[], false).said;

    assert!(said.contains(r#""Z0079" and more; to choose one"#), "{said}");
}

#[test]
fn misleading_names_cost_a_table_no_row_sheet_or_price() {
    let [jobs, machines, ..] = &SAMPLES;
    for rows in [
        "id,submit,duration\ntotal energy 0,0,60\ntotal energy 1,1,60\ntotal energy 2,2,120",
        "user,submit,duration\ntotal,0,60\ntotal,1,60\ntotal,2,120",
    ] {
        assert_eq!(jobs.read(rows, &[], false).content.unwrap().len(), 3 + 2, "{rows}");
    }
    jobs.assert_same(
        &jobs.read(workbook(&[("Usage", JOBS), ("Old", "submit,duration\n0,1")]), &[], false),
        "\"Usage\" is read",
    );
    assert!(
        machines
            .read("name,cpu,price,Boot (min)\na,8,1,4", &[], false)
            .content
            .unwrap()
            .concat()
            .contains("terms/price")
    );
}
