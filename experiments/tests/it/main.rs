//! Tests of the program `experiments`.

mod benchmark;
mod commit;
mod fgd;
mod fidelity;
mod figures;
mod front_ends;
mod kept_inputs;
mod papers;
mod priority_benchmark;
mod program;
mod queues;
mod reports;
mod safety_benchmark;
mod site;
mod slurm;
mod sound_studies;
mod stored_studies;
mod study;
mod study_errors;
mod study_inputs;
