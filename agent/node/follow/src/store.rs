//! Where the followed branches and tags are kept: with the managers, or in a file of the host.

use api::v1::GetFollowingRequest;
use client::Client;
use engine::Config;
use model::following::{Follower, Following};
use sys::error::at;
use sys::files::{self, Durable};
use sys::lock::{self, Lock};

use crate::error::Error;

/// Keeps what a cluster or a host follows.
pub enum Store {
    /// The managers keep what their stacks follow.
    Cluster(Box<Client>),
    /// A host keeps what its projects follow.
    Host(Box<Config>),
}

impl Store {
    /// Returns all that is followed.
    pub fn load(&self) -> Result<Following, Error> {
        match self {
            Store::Cluster(client) => Ok(client.get_following(GetFollowingRequest {})?),
            Store::Host(config) => Ok(checkup::read_following(config)?),
        }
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
        let _lock = match self {
            Store::Cluster(_) => None,
            Store::Host(config) => {
                let path = config.run_root.join("following.lock");
                Some(lock::open(&path).and_then(Lock::wait).map_err(at(&path))?)
            }
        };

        let mut result = None;
        let mut prepare = || -> Result<Option<Following>, Error> {
            let old = self.load()?;
            let mut new = old.clone();
            result = Some(change(&mut new)?);
            Ok((new != old).then_some(new))
        };
        match self {
            Store::Cluster(client) => client.update(prepare, |client, new| match new {
                Some(new) => client.update_following(new).map(drop),
                None => Ok(()),
            })?,
            Store::Host(config) => {
                if let Some(new) = prepare()? {
                    write(config, &new)?;
                }
            }
        }
        Ok(result.expect("an update that has worked was prepared"))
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

fn write(config: &Config, following: &Following) -> std::io::Result<()> {
    let path = checkup::following_file(config);
    let written = if *following == Following::default() {
        files::remove_durably(&path)
    } else {
        files::replace(&path, &serde_json::to_vec(following)?, Durable::Yes)
    };
    written.map_err(at(&path))
}
