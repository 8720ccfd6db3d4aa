//! Checks a history of real processes with the simulator's checker: one `RegisterCall` in JSON for each line of standard
//! input.

use std::collections::BTreeMap;
use std::error::Error;

use cartwheel_simulation::checker::check_register;
use cartwheel_simulation::history::RegisterCall;

fn main() -> Result<(), Box<dyn Error>> {
    let lines = serde_json::Deserializer::from_reader(std::io::stdin().lock());
    let calls: Vec<RegisterCall> = lines.into_iter().collect::<Result<_, _>>()?;
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for call in &calls {
        keys.entry(&call.key).or_default().push(call);
    }
    for (key, calls) in &keys {
        check_register(calls).map_err(|first| format!("{key} is not linearizable: {first}"))?;
    }
    println!("{} calls on {} keys are linearizable", calls.len(), keys.len());
    Ok(())
}
