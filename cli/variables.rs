//! Environment variables that were meant for this program, but are misspelt, and so would be ignored.

use cartwheel::config::setting_names;

use crate::node::sources::setting_of;

const PREFIX: &str = "CARTWHEEL_";

/// A variable whose name is nearly that of another one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{found} is not a variable of Cartwheel, and would be ignored: rename it to {meant}, or unset it")]
pub struct NearMiss {
    found: String,
    meant: String,
}

/// Refuses a near miss of one of the `known` variables.
pub fn check(names: impl IntoIterator<Item = String>, known: &[String]) -> Result<(), NearMiss> {
    for found in names {
        if known.contains(&found) || setting_of(&found).is_some() || is_of_kubernetes(&found) {
            continue;
        }
        if let Some(meant) = known.iter().find(|known| is_near(&found, known)) {
            return Err(NearMiss { found, meant: meant.clone() });
        }
    }
    Ok(())
}

/// The variables of all settings of a node.
pub fn of_settings() -> Vec<String> {
    setting_names().map(|key| format!("{PREFIX}{}", key.replace('.', "__").to_uppercase())).collect()
}

/// Kubernetes adds variables for each service, such as `CARTWHEEL_SERVICE_HOST` and `CARTWHEEL_PORT_7400_TCP`.
fn is_of_kubernetes(name: &str) -> bool {
    name.split('_').any(|word| matches!(word, "SERVICE" | "PORT"))
}

/// Whether a name differs only in its underscores, its case, a slip of the keyboard, or the lack of a setting's section.
fn is_near(found: &str, known: &str) -> bool {
    let letters = |name: &str| Some(name.to_uppercase().strip_prefix(PREFIX)?.replace('_', ""));
    let (Some(found), Some(whole)) = (letters(found), letters(known)) else {
        return false;
    };
    // Short names are near too many others.
    let slips_max = (whole.len() / 6).min(2);
    strsim::damerau_levenshtein(&found, &whole) <= slips_max
        || known.split_once("__").is_some_and(|(_, key)| key.contains('_') && key.replace('_', "") == found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meant(name: &str) -> Option<String> {
        let known = [of_settings(), vec!["CARTWHEEL_ENDPOINTS".to_owned(), "CARTWHEEL_TLS".to_owned()]].concat();
        check([name.to_owned()], &known).err().map(|miss| miss.meant)
    }

    #[test]
    fn a_near_miss_is_refused_with_the_right_name() {
        for name in ["CARTWHEEL_MEMORY_BUDGET", "CARTWHEEL_MEMORY_BUGDET", "cartwheel_memory__budget"] {
            assert_eq!(meant(name).unwrap(), "CARTWHEEL_MEMORY__BUDGET");
        }
        assert_eq!(meant("CARTWHEEL_DATA_DIR").unwrap(), "CARTWHEEL_NODE__DATA_DIR");
        assert_eq!(meant("CARTWHEEL_ENDPOINT").unwrap(), "CARTWHEEL_ENDPOINTS");
    }

    #[test]
    fn the_variables_of_kubernetes_and_of_other_programs_are_harmless() {
        for name in ["PORT", "SERVICE_HOST", "PORT_7400_TCP_ADDR", "NODE_PORT", "URL", "TTL", "TLS", "MEMORY__BUDGET"] {
            assert_eq!(meant(&format!("{PREFIX}{name}")), None, "{name}");
        }
    }
}
