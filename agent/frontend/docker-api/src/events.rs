//! `/events`.

use engine::Event;
use engine::docker::event;
use http::Method;
use jiff::Timestamp;
use spec::filter::Filter;

use crate::cluster::events::Subscription;
use crate::descriptor::sleep_until;
use crate::error::{ApiError, Result};
use crate::http::response::{self, Sender};
use crate::http::{Call, Response, Route};

pub(crate) fn routes() -> Vec<Route> {
    vec![Route::new(Method::GET, "/events", events)]
}

/// The events that a client has asked for.
struct Selection {
    filters: Vec<Filter>,
    since: Option<Timestamp>,
    until: Option<Timestamp>,
}

async fn events(call: Call) -> Result<Response> {
    let selection = Selection {
        filters: call.query.filters(&event::FILTERS)?,
        since: call.query.time("since")?,
        until: call.query.time("until")?,
    };
    let times = selection.since.zip(selection.until);
    if times.is_some_and(|(since, until)| since > until) {
        return Err(ApiError::invalid("`since` is later than `until`"));
    }
    let mut live = call.state.events.subscribe(&call.state.engine)?;
    let cluster = Subscription::start(&call.state, &selection.filters).await;
    let mut past: Vec<Event> = Vec::new();
    if call.query.text("since").is_some() || selection.until.is_some() {
        past = call
            .blocking(|engine, _| Ok(engine.events(true)?.read()?))
            .await?;
        // The events since the subscription may be in both.
        call.state.events.catch_up()?;
        while let Ok(event) = live.try_recv() {
            if !past.contains(&event) {
                past.push(Event::clone(&event));
            }
        }
    }
    Ok(response::stream(response::JSON, |body| async move {
        for event in past {
            selection.send(&event, &body).await?;
        }
        let mut cluster = std::pin::pin!(Subscription::follow(cluster, &selection.filters, &body));
        loop {
            let event = tokio::select! {
                biased;
                event = live.recv() => event,
                () = sleep_until(selection.until) => return Ok(()),
                failed = &mut cluster => return failed,
            };
            let event =
                event.map_err(|_| ApiError::internal("a client reads events too slowly"))?;
            selection.send(&event, &body).await?;
        }
    }))
}

impl Selection {
    async fn send(&self, event: &Event, body: &Sender) -> Result<()> {
        if self.since.is_none_or(|since| since <= event.time)
            && self.until.is_none_or(|until| event.time <= until)
            && event::matches(&self.filters, &event::fields(event))
        {
            body.json(&event::json(event)).await?;
        }
        Ok(())
    }
}
