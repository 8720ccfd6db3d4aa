//! The names that a Rust file uses of its own package.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use syn::visit::{self, Visit};
use syn::{ItemMod, ItemUse, UseTree, Visibility};

/// A path within the package, from its root.
type Name = Vec<String>;

/// What one file uses, and what it hands on under its own name.
#[derive(Default)]
pub struct Uses {
    pub used: BTreeSet<Name>,
    pub re_exported: BTreeMap<String, Name>,
    module: Name,
}

/// The module of a file, given from the folder of `lib.rs`.
pub fn module(file: &Path) -> Name {
    let mut names: Name = file.with_extension("").iter().map(|name| name.to_string_lossy().into_owned()).collect();
    names.pop_if(|last| ["mod", "lib", "main"].contains(&last.as_str()));
    names
}

/// Whether a file holds tests, which may use everything.
pub fn is_test(file: &Path) -> bool {
    file.iter().any(|name| name == "tests" || name == "tests.rs")
}

impl Uses {
    /// The names that a source uses, which is this module.
    pub fn of(text: &str, module: &[String]) -> Self {
        let file = syn::parse_file(text).expect("a source that compiles");
        let mut uses = Self { module: module.to_vec(), ..Self::default() };
        uses.visit_file(&file);
        uses
    }

    /// A path from the root of the package; nothing if it begins elsewhere.
    fn absolute(&self, path: &[String]) -> Option<Name> {
        let mut module = self.module.clone();
        let mut rest = path;
        match path.first()?.as_str() {
            "crate" => return Some(path[1..].to_vec()),
            "self" | "super" => {}
            _ => return None,
        }
        while let Some(first) = rest.first().filter(|name| ["self", "super"].contains(&name.as_str())) {
            if first == "super" {
                module.pop();
            }
            rest = &rest[1..];
        }
        Some([module.as_slice(), rest].concat())
    }

    fn tree(&mut self, tree: &UseTree, mut before: Name, public: bool) {
        match tree {
            UseTree::Path(path) => {
                before.push(path.ident.to_string());
                self.tree(&path.tree, before, public);
            }
            UseTree::Group(group) => {
                for tree in &group.items {
                    self.tree(tree, before.clone(), public);
                }
            }
            UseTree::Name(name) => {
                before.push(name.ident.to_string());
                self.name(before, &name.ident.to_string(), public);
            }
            UseTree::Rename(name) => {
                before.push(name.ident.to_string());
                self.name(before, &name.rename.to_string(), public);
            }
            UseTree::Glob(_) => {}
        }
    }

    fn name(&mut self, path: Name, known_as: &str, public: bool) {
        let child = || [self.module.as_slice(), &path].concat();
        match (self.absolute(&path), public) {
            (Some(path), false) => drop(self.used.insert(path)),
            (Some(path), true) => drop(self.re_exported.insert(known_as.to_owned(), path)),
            // It begins with a module of this one, or with another package, which no file is found for.
            (None, true) => drop(self.re_exported.insert(known_as.to_owned(), child())),
            (None, false) => drop(self.used.insert(child())),
        }
    }
}

impl<'ast> Visit<'ast> for Uses {
    fn visit_item_use(&mut self, item: &'ast ItemUse) {
        let public = !matches!(item.vis, Visibility::Inherited);
        self.tree(&item.tree, Vec::new(), public);
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let names: Name = path.segments.iter().map(|part| part.ident.to_string()).collect();
        // A path such as `backup::Backup` may begin with a module of this one.
        let child = || (names.len() > 1).then(|| [self.module.as_slice(), &names].concat());
        self.used.extend(self.absolute(&names).or_else(child));
        visit::visit_path(self, path);
    }

    // The path in `pub(super)` uses nothing.
    fn visit_visibility(&mut self, _: &'ast Visibility) {}

    fn visit_item_mod(&mut self, item: &'ast ItemMod) {
        if item.ident != "tests" {
            visit::visit_item_mod(self, item);
        }
    }
}

#[test]
fn a_path_that_begins_with_a_child_module_is_a_use() {
    let uses = Uses::of("enum Command { Backup(backup::Backup) }", &["commands".to_owned()]);
    assert!(uses.used.contains(&["commands", "backup", "Backup"].map(str::to_owned)[..]));
}
