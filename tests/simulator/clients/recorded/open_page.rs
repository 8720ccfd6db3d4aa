//! A page of a listing in flight, and its outcome.

use bytes::Bytes;
use cartwheel::coordination::listing::CursorError;
use cartwheel::limits::LIST_LIMIT_MAX;
use cartwheel::message::{self, Message};
use cartwheel_client::{Error, Page};

use super::recorder::Recorder;
use crate::cluster::secret;
use crate::history::{self, Asked, Ended, Excerpt};

impl Recorder {
    pub(super) fn page(&self, cursor: &Bytes, limit: u32, asked: Asked) -> OpenPage {
        let mut history = self.history.borrow_mut();
        history.pages.push(history::Page {
            client: self.client.clone(),
            bucket: self.policy.name.as_str().into(),
            // No page is answered from a cursor that has no place.
            from: position_of(cursor).unwrap_or_default(),
            // A node takes any other for one of these.
            limit: limit.clamp(1, LIST_LIMIT_MAX),
            asked,
            ended: None,
        });
        OpenPage { at: history.pages.len() - 1, has_cursor: !cursor.is_empty(), recorder: self.clone() }
    }
}

/// A page that is under way. Who drops it has gone away and will never know.
pub(super) struct OpenPage {
    at: usize,
    has_cursor: bool,
    recorder: Recorder,
}

impl OpenPage {
    /// It was answered, or failed.
    pub(super) fn ended(&mut self, answer: &Result<Page, Error>) {
        let shown = answer.as_ref().ok().map(|page| self.excerpt(page));
        let page = self.end(shown);
        let what = match answer {
            Ok(_) => format!("showed {:?}", page.shown()),
            Err(error) => format!("failed: {error}"),
        };
        self.tell(&page, &what);
        if let Err(error) = answer {
            self.recorder.refused(message::client::List::KIND, error);
        }
        self.count(&page);
        if answer.is_ok() && self.has_cursor {
            self.recorder.happened("a listing of several pages");
        }
    }

    fn excerpt(&self, page: &Page) -> Excerpt {
        let keys = page.keys.iter();
        let until = page.next.as_ref().and_then(|next| match position_of(next) {
            Ok(place) => Some(place),
            Err(error) => {
                let trace = &self.recorder.trace;
                trace.fail(format!("a listing answered a cursor that is none: {error}"));
                None
            }
        });
        Excerpt {
            keys: keys.map(|key| String::from_utf8_lossy(key).into_owned()).collect(),
            until,
            incomplete: page.incomplete.clone(),
        }
    }

    fn count(&self, page: &history::Page) {
        let Some(shown) = page.shown() else {
            return self.recorder.happened("a listing that failed");
        };
        if !shown.incomplete.is_empty() {
            self.recorder.happened("a listing that too few owners answered");
        }
        if shown.until.is_some() && shown.keys.len() < page.limit as usize {
            self.recorder.happened("a page of a listing that ended for its time");
        }
        let at = self.recorder.now();
        let history = self.recorder.history.borrow();
        let damaged =
            history.damages.iter().any(|damage| damage.key.bucket == page.bucket && damage.meets(page.asked.at, at));
        drop(history);
        if damaged {
            self.recorder.happened("a listing that met a damaged owner");
        }
    }

    fn tell(&self, page: &history::Page, what: &str) {
        let list = format!("list of {} behind {:?}", page.bucket, page.from);
        self.recorder.note(page.asked, &format!("{list} {what}"));
    }

    fn end(&mut self, with: Option<Excerpt>) -> history::Page {
        let at = self.recorder.now();
        let mut history = self.recorder.history.borrow_mut();
        let page = &mut history.pages[self.at];
        page.ended = Some(Ended { at, with });
        page.clone()
    }

    fn is_open(&self) -> bool {
        self.recorder.history.borrow().pages[self.at].ended.is_none()
    }
}

impl Drop for OpenPage {
    fn drop(&mut self) {
        // After the end of the simulation nobody has gone away: the answer never came.
        if turmoil::sim_elapsed().is_some() && self.is_open() {
            let page = self.end(None);
            self.recorder.died("a client that died in the middle of a listing");
            self.tell(&page, "was given up");
        }
    }
}

fn position_of(cursor: &Bytes) -> Result<Bytes, CursorError> {
    cartwheel::coordination::listing::position_of(&secret().open_cursor(cursor)?)
}
