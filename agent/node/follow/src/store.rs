//! The managers keep the followed branches and tags.

use api::v1::GetFollowingRequest;
use client::Client;
use model::following::{Follower, Following};

use crate::error::Error;

/// Reads and changes what a cluster follows.
pub struct Store {
    client: Client,
}

impl Store {
    /// Uses the managers that this client reaches.
    pub fn new(client: Client) -> Store {
        Store { client }
    }

    /// Returns the connection to the managers.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns all that is followed.
    pub fn load(&self) -> Result<Following, Error> {
        Ok(self.client.get_following(GetFollowingRequest {})?)
    }

    /// Returns the follower of an application.
    ///
    /// # Errors
    /// [`Error::NotFollowed`] if it has none.
    pub fn follower(&self, name: &str) -> Result<Follower, Error> {
        let follower = self.load()?.followers.remove(name);
        follower.ok_or_else(|| Error::NotFollowed(name.to_owned()))
    }

    /// Changes what is followed, and writes nothing if that stays the same. `change` is called
    /// again if another change came between.
    pub fn update<T>(
        &self,
        change: impl Fn(&mut Following) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut result = None;
        let prepare = || -> Result<Option<Following>, Error> {
            let old = self.load()?;
            let mut new = old.clone();
            result = Some(change(&mut new)?);
            Ok((new != old).then_some(new))
        };
        self.client.update(prepare, |client, new| match new {
            Some(new) => client.update_following(new).map(drop),
            None => Ok(()),
        })?;
        Ok(result.expect("an update that has worked was prepared"))
    }

    /// Removes a follower and those of its previews, and the credentials of a repository that has
    /// no other. Returns the names of the applications, which stay as they are.
    ///
    /// # Errors
    /// [`Error::NotFollowed`] if there is none with this name.
    pub fn remove_follower(&self, name: &str) -> Result<Vec<String>, Error> {
        self.update(|following| {
            if !following.followers.contains_key(name) {
                return Err(Error::NotFollowed(name.to_owned()));
            }

            let removed = following.followers.extract_if(.., |other, follower| {
                other == name || follower.is_preview_of(name)
            });
            let names = removed.map(|(name, _)| name).collect();
            following.forget_unused_repositories();
            Ok(names)
        })
    }

    /// Changes the follower of an application, as [`update`](Self::update) does.
    ///
    /// # Errors
    /// [`Error::NotFollowed`] if it has none.
    pub fn update_follower<T>(
        &self,
        name: &str,
        change: impl Fn(&mut Follower) -> T,
    ) -> Result<T, Error> {
        self.update(|following| match following.followers.get_mut(name) {
            Some(follower) => Ok(change(follower)),
            None => Err(Error::NotFollowed(name.to_owned())),
        })
    }
}
