//! The `hale` binary.

use hale_library as _;

fn main() -> std::process::ExitCode {
    hale_cli::main()
}
