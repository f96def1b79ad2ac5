//! The program `interlock`.

fn main() -> std::process::ExitCode {
    interlock_cli::main()
}
