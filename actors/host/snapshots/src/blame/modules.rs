//! Whether a runtime's error is about a module or package that a deploy has touched. No I/O.
//!
//! A dependency that has dropped a function fails in its caller, so no stack frame has its path.

use crate::known_good::layout;
use crate::known_good::tree::package_of;
use hale_model::pattern::Pattern;
use std::collections::BTreeSet;
use std::path::Path;

/// The most names that are kept for one deploy.
const MAX_NAMES: usize = 4096;
const SOURCES: &str = "py so js mjs cjs node rb php pm";
/// These files stand for their directory.
const ENTRY_POINTS: &str = "__init__ __main__ index main";

/// The errors with which runtimes report that a module lacks something. The group is the module.
static LACKS: [Pattern; 5] = [
    // Python
    Pattern::new(r"module '([\w.]+)' has no attribute|cannot import name '\w+' from '([\w.]+)'"),
    // Node.js, where a variable is usually named after its module; TypeScript appends `_1`
    Pattern::new(
        r"requested module '([\w@./-]+)'|TypeError: (?:\(0 ?, )?(\w+?)(?:_\d+)?(?:\.\w+)*\)? is not a (?:function|constructor)",
    ),
    // Ruby
    Pattern::new(
        r"undefined method \S+ for (?:module |class |an instance of |#<)?((?-i:[A-Z])\w*(?:::\w+)*)|uninitialized constant ([\w:]+)",
    ),
    // PHP
    Pattern::new(
        r#"undefined (?:method|function|constant) "?([\w\\]+)(?:::|\\\w+\()|(?:class|interface|trait) \\?["']([\w\\]+?)\\?["'] not found"#,
    ),
    // Perl
    Pattern::new(
        r#"undefined subroutine &([\w:]+)::\w+|via package "([\w:]+)"|not exported by the ([\w:]+) module|can't locate ([\w/]+)\.pm in"#,
    ),
];

/// The names by which a runtime knows the files of a deploy.
#[derive(Debug, Clone, Default)]
pub struct Modules(BTreeSet<String>);

impl Modules {
    /// Collects the names, given the paths of the changed files within their tree.
    pub fn of<'a>(files: impl IntoIterator<Item = &'a str>) -> Self {
        let sources = files
            .into_iter()
            .filter(|file| layout::has_extension(file.as_ref(), SOURCES));

        let mut all = BTreeSet::new();
        for name in sources.filter_map(name_of).map(normalized) {
            if !name.is_empty() && all.len() < MAX_NAMES {
                all.insert(name);
            }
        }
        Self(all)
    }

    /// Returns whether an error says that one of them lacks something.
    pub(super) fn show_in(&self, line: &str) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let cited = LACKS.iter().flat_map(|error| error.groups(line));
        let mut parts = cited.flat_map(|module| module.split(['.', '/', ':', '\\']));
        parts.any(|part| self.0.contains(&normalized(part)))
    }
}

/// Returns the package of a dependency's file, or the module of any other.
fn name_of(file: &str) -> Option<&str> {
    let path = Path::new(file);
    let name = package_of(file).unwrap_or(layout::name(path));
    let stem = name.split('.').next()?;
    match layout::is_in(ENTRY_POINTS, stem) {
        true => path.parent().map(layout::name),
        false => Some(stem),
    }
}

/// Makes the spellings of one name equal, such as `tax-rates`, `tax_rates` and `TaxRates`.
fn normalized(name: &str) -> String {
    name.replace(['-', '_'], "").to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each changed file, with the errors that its runtime reports about it.
    const ERRORS: [(&str, &[&str]); 6] = [
        (
            "lib/python3.11/site-packages/tax_rates/tables.py",
            &[
                "AttributeError: module 'tax_rates' has no attribute 'vat'",
                "ImportError: cannot import name 'vat' from 'tax_rates.tables' (unknown location)",
            ],
        ),
        (
            "node_modules/@acme/tax-rates/dist/index.js",
            &[
                "TypeError: taxRates.vat is not a function",
                "TypeError: (0 , tax_rates_1.vat) is not a function",
                "TypeError: TaxRates is not a constructor",
                "SyntaxError: The requested module '@acme/tax-rates' does not provide an export",
            ],
        ),
        (
            "vendor/bundle/ruby/3.1.0/gems/tax_rates-2.0.1/lib/table.rb",
            &[
                "NoMethodError: undefined method `vat' for TaxRates:Module",
                "undefined method 'vat' for an instance of TaxRates::Table (NoMethodError)",
                "NameError (uninitialized constant TaxRates::Table)",
            ],
        ),
        (
            "vendor/acme/tax-rates/src/Table.php",
            &[
                r"Uncaught Error: Call to undefined method Acme\TaxRates\Table::vat() in /a.php:3",
                r"Uncaught Error: Call to undefined function Acme\\TaxRates\\vat() in /a.php:3",
                r#"Uncaught Error: Class "Acme\TaxRates\Table" not found in /a.php:3"#,
            ],
        ),
        (
            "local/lib/perl5/Acme/TaxRates.pm",
            &[
                "Undefined subroutine &Acme::TaxRates::vat called at app.pl line 3.",
                r#"Can't locate object method "vat" via package "Acme::TaxRates" at app.pl line 3."#,
            ],
        ),
        (
            "shop/tax_rates/__init__.py",
            &["AttributeError: module 'shop.tax_rates' has no attribute 'vat'"],
        ),
    ];

    #[test]
    fn an_error_names_the_module_that_changed_and_no_other() {
        for (file, errors) in ERRORS {
            let other = file.replace("rates", "forms").replace("Rates", "Forms");
            for error in errors {
                assert!(Modules::of([file]).show_in(error), "{error}");
                assert!(!Modules::of([other.as_str()]).show_in(error), "{error}");
            }
        }
    }

    #[test]
    fn a_name_in_any_other_sentence_does_not_count() {
        let modules = Modules::of(["site-packages/rates/__init__.py", "site-packages/a/vat.py"]);
        for line in [
            "ERROR rates: the shop is closed for stocktaking",
            "KeyError: 'rates'",
            "AttributeError: module 'prices' has no attribute 'rates'",
            "TypeError: cart.rates is not a function",
            "AttributeError: module 'vat' has no attribute 'x'",
        ] {
            assert!(!modules.show_in(line), "{line}");
        }
    }
}
