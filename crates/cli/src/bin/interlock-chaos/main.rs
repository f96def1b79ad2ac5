//! The program `interlock-chaos`. `interlock` starts it for the commands `bench` and `chaos`.

mod bench;
mod chain;
mod chaos;

fn main() -> std::process::ExitCode {
    interlock_cli::tools::main(bench::run, chaos::run)
}
