//! From the parameters of `/build` to a request for the builder. Pure.

use std::collections::BTreeMap;
use std::path::Path;

use bollard_stubs::models::ResourcesUlimits;
use builder::{Dockerfile, Request, Source};
use serde::de::DeserializeOwned;
use spec::limit::Ulimit;
use spec::size::ByteSize;

use crate::error::{ApiError, Result};
use crate::http::Query;

/// Everything but the context.
pub(super) fn parse(query: &Query) -> Result<Request> {
    let list = |name| query.all(name).into_iter().filter(|text| !text.is_empty());
    // Here it is one platform, not a list.
    query
        .text("platform")
        .map(str::parse::<engine::Platform>)
        .transpose()
        .map_err(ApiError::invalid)?;
    let args: BTreeMap<String, Option<String>> = json(query, "buildargs")?;
    let ulimits: Vec<ResourcesUlimits> = json(query, "ulimits")?;
    let network = query.text("networkmode").filter(|name| *name != "default");
    Ok(Request {
        dockerfile: match query.text("dockerfile") {
            None | Some("Dockerfile") => Dockerfile::Default,
            // The builder would look for an absolute path on this host.
            Some(path) => Dockerfile::Path(path.trim_start_matches('/').into()),
        },
        args: args
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect(),
        target: query.text("target").map(str::to_owned),
        platform: query.text("platform").map(str::to_owned),
        tags: list("t").map(str::to_owned).collect(),
        labels: json(query, "labels")?,
        pull: query.flag("pull"),
        no_cache: query.flag("nocache"),
        network: network.map(str::parse).transpose()?,
        extra_hosts: list("extrahosts")
            .map(str::parse)
            .collect::<Result<_, _>>()?,
        shm_size: query
            .number("shmsize")?
            .filter(|size| *size > 0)
            .map(ByteSize),
        ulimits: ulimits.into_iter().map(ulimit).collect::<Result<_>>()?,
        ..Request::default()
    })
}

/// The context that the server is to download, if any.
pub(super) fn remote(query: &Query) -> Result<Option<Source>> {
    let parse = |text| match Source::parse(text, Path::new("")) {
        source @ (Source::Url(_) | Source::Git(_)) if !text.starts_with("file:") => Ok(source),
        _ => Err(ApiError::invalid(format!(
            "invalid parameter remote: {text:?} is neither a URL nor a Git repository"
        ))),
    };
    query.text("remote").map(parse).transpose()
}

fn json<T: DeserializeOwned + Default>(query: &Query, name: &str) -> Result<T> {
    serde_json::from_str(query.text(name).unwrap_or("null"))
        .map(Option::unwrap_or_default)
        .map_err(|error| ApiError::invalid(format!("invalid parameter {name}: {error}")))
}

fn ulimit(limit: ResourcesUlimits) -> Result<Ulimit> {
    let soft = limit.soft.unwrap_or(0);
    let hard = limit.hard.unwrap_or(0);
    Ok(format!("{}={soft}:{hard}", limit.name.unwrap_or_default()).parse()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_of_the_docker_command_ask_for_nothing() {
        let query = "buildargs={}&cachefrom=[]&cgroupparent=&cpuquota=0&dockerfile=Dockerfile&labels={}&memory=0&networkmode=default\
            &rm=1&shmsize=0&target=&ulimits=null&version=1";
        let request = parse(&Query::parse(query)).unwrap();
        assert_eq!(format!("{request:?}"), format!("{:?}", Request::default()));
    }

    #[test]
    fn no_parameter_names_a_file_of_the_host() {
        let request = parse(&Query::parse("dockerfile=//etc/shadow")).unwrap();
        assert_eq!(request.dockerfile, Dockerfile::Path("etc/shadow".into()));
        for text in ["remote=/etc", "remote=-", "remote=file:///srv/app.git"] {
            assert!(remote(&Query::parse(text)).is_err(), "{text}");
        }
    }
}
