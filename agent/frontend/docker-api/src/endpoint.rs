//! The settings of a container's connection to a network, in `create` and `connect`. Pure.

use spec::network::NetworkEndpoint;

use crate::error::Result;
use crate::fields::Fields;

/// The fields of an endpoint that only `inspect` fills in. Some clients send them back.
const OBSERVED: [&str; 10] = [
    "NetworkID",
    "EndpointID",
    "Gateway",
    "IPAddress",
    "IPPrefixLen",
    "IPv6Gateway",
    "GlobalIPv6Address",
    "GlobalIPv6PrefixLen",
    "DNSNames",
    "Interface",
];

/// Reads `EndpointSettings`. Fields that have no effect stay unread.
pub(crate) fn read(network: String, fields: &mut Fields) -> Result<NetworkEndpoint> {
    let mut addresses = fields.object("IPAMConfig")?;
    fields.skip(&OBSERVED);
    Ok(NetworkEndpoint {
        network,
        aliases: fields.get("Aliases")?,
        ip: addresses.parsed("IPv4Address")?,
        mac: fields.parsed("MacAddress")?,
        ip6: addresses.parsed("IPv6Address")?,
        link_local_ips: addresses.parsed_list("LinkLocalIPs")?,
        links: fields.parsed_list("Links")?,
        options: fields.get("DriverOpts")?,
    })
}
