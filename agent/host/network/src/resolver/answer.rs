//! Answers a query from a zone, or decides to forward it. Pure.

use std::net::{Ipv4Addr, Ipv6Addr};

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, PTR};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};

use super::zone::Zone;

/// Seconds that a client may keep an answer: endpoints come and go.
pub const TTL: u32 = 2;

/// What becomes of a question.
#[derive(Debug, Clone)]
pub(crate) enum Resolution {
    /// This is the answer.
    Answer(Box<Message>),
    /// Forward it to the client's own name servers, or to the host's.
    Forward,
}

/// Parses a query. Responses are ignored: otherwise two servers could answer each other for ever.
pub(crate) fn read_question(bytes: &[u8]) -> Option<Message> {
    let message = Message::from_vec(bytes).ok()?;
    (message.metadata.message_type == MessageType::Query).then_some(message)
}

/// Answers a question out of the zone. `rotation` says which of several addresses comes first.
pub(crate) fn answer(question: &Message, zone: &Zone, rotation: usize) -> Resolution {
    if question.metadata.op_code != OpCode::Query {
        return failure(question, ResponseCode::NotImp);
    }
    let [query] = question.queries.as_slice() else {
        return failure(question, ResponseCode::FormErr);
    };
    let name = query
        .name()
        .to_ascii()
        .trim_end_matches('.')
        .to_ascii_lowercase();
    if query.query_class() == DNSClass::IN {
        if let Some(addresses) = zone.find(&name) {
            return known(question, query, zone, &addresses, rotation);
        }
        if let Some(address) = reverse(&name).or_else(|| reverse_ipv6(&name, zone)) {
            if let Some(own) = zone.name_of(address) {
                return pointer(question, query, own);
            }
            if zone.subnets.iter().any(|subnet| subnet.contains(&address)) {
                return failure(question, ResponseCode::NXDomain);
            }
        }
    }
    // On an internal network, lookups by the host would leak data. A client may still use its own
    // servers.
    if zone.way_out || !zone.dns.is_empty() {
        Resolution::Forward
    } else {
        failure(question, ResponseCode::Refused)
    }
}

/// A response with only an error code.
pub(crate) fn failure(question: &Message, code: ResponseCode) -> Resolution {
    let mut response = respond(question);
    response.metadata.authoritative = false;
    response.metadata.response_code = code;
    Resolution::Answer(Box::new(response))
}

/// The response for one of our names: its addresses, or NODATA for any other type (RFC 2308).
fn known(
    question: &Message,
    query: &Query,
    zone: &Zone,
    addresses: &[Ipv4Addr],
    rotation: usize,
) -> Resolution {
    let mut response = respond(question);
    let wants = |kind: RecordType| [kind, RecordType::ANY].contains(&query.query_type());
    let mut data: Vec<RData> = Vec::new();
    if wants(RecordType::A) {
        data.extend(addresses.iter().map(|address| RData::A(A(*address))));
        data.rotate_left(rotation % addresses.len().max(1));
    }
    if wants(RecordType::AAAA) {
        let found = addresses
            .iter()
            .filter_map(|address| zone.ipv6_of(*address));
        let mut found: Vec<RData> = found.map(|address| RData::AAAA(AAAA(address))).collect();
        let first = rotation % found.len().max(1);
        found.rotate_left(first);
        data.extend(found);
    }
    data.sort_by_key(|one| {
        !zone.own_addresses.iter().any(|own| match one {
            RData::AAAA(AAAA(address)) => zone.ipv6_of(*own) == Some(*address),
            other => *other == RData::A(A(*own)),
        })
    });
    for one in data {
        response.add_answer(Record::from_rdata(query.name().clone(), TTL, one));
    }
    Resolution::Answer(Box::new(response))
}

fn pointer(question: &Message, query: &Query, own: &str) -> Resolution {
    let mut response = respond(question);
    if matches!(query.query_type(), RecordType::PTR | RecordType::ANY)
        && let Ok(own) = Name::from_ascii(format!("{own}."))
    {
        response.add_answer(Record::from_rdata(
            query.name().clone(),
            TTL,
            RData::PTR(PTR(own)),
        ));
    }
    Resolution::Answer(Box::new(response))
}

fn respond(question: &Message) -> Message {
    let mut response = Message::response(question.metadata.id, question.metadata.op_code);
    response.metadata.recursion_desired = question.metadata.recursion_desired;
    response.metadata.recursion_available = true;
    response.metadata.authoritative = true;
    // Only one question is answered, and repeating many could make the response larger than the
    // query.
    response.add_queries(question.queries.iter().take(1).cloned());
    if question.edns.is_some() {
        let mut edns = Edns::new();
        edns.set_max_payload(1232);
        response.set_edns(edns);
    }
    response
}

/// The address in `4.3.2.1.in-addr.arpa`.
fn reverse(name: &str) -> Option<Ipv4Addr> {
    let octets: Vec<u8> = name
        .strip_suffix(".in-addr.arpa")?
        .split('.')
        .map(str::parse)
        .collect::<Result<_, _>>()
        .ok()?;
    let [d, c, b, a] = octets.try_into().ok()?;
    Some(Ipv4Addr::new(a, b, c, d))
}

/// The IPv4 address that belongs to the IPv6 address in `f.4.2.0. ... .d.f.ip6.arpa`, if that is in
/// the zone.
fn reverse_ipv6(name: &str, zone: &Zone) -> Option<Ipv4Addr> {
    let digits: Vec<&str> = name.strip_suffix(".ip6.arpa")?.split('.').collect();
    if digits.len() != 32 || digits.iter().any(|digit| digit.len() != 1) {
        return None;
    }
    let text: String = digits.into_iter().rev().collect();
    let whole = u128::from_str_radix(&text, 16).ok()?;
    let local = zone.ipv6.iter().find(|(_, ipv6)| ipv6.to_bits() == whole);
    let address = local.map_or(Ipv4Addr::from(whole as u32), |(ipv4, _)| *ipv4);
    (zone.ipv6_of(address) == Some(Ipv6Addr::from(whole))).then_some(address)
}

/// Encodes a response. If it exceeds `limit`, it is truncated and marked so.
pub(crate) fn pack(response: &Message, limit: usize) -> Option<Vec<u8>> {
    let bytes = response.to_vec().ok()?;
    if bytes.len() <= limit {
        Some(bytes)
    } else {
        response.truncate().to_vec().ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::zone::tests::directory;
    use super::*;

    fn question(name: &str, kind: RecordType) -> Message {
        let mut message = Message::query();
        message.metadata.id = 77;
        message.metadata.recursion_desired = true;
        message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
        message
    }

    fn resolve(question: &Message, client: &str, rotation: usize) -> String {
        let client: Ipv4Addr = client.parse().unwrap();
        let [a, b, c, _] = client.octets();
        let zone = directory().zone(Ipv4Addr::new(a, b, c, 1), client, |_| false);
        match answer(question, &zone, rotation) {
            Resolution::Forward => "forward".to_owned(),
            Resolution::Answer(message) => {
                let bytes = message.to_vec().unwrap();
                let message = Message::from_vec(&bytes).unwrap();
                assert_eq!(message.metadata.id, 77);
                assert!(message.answers.iter().all(|record| record.ttl <= 5));
                let data: Vec<String> = message
                    .answers
                    .iter()
                    .map(|record| record.data.to_string())
                    .collect();
                format!("{:?} {}", message.metadata.response_code, data.join(" "))
                    .trim()
                    .to_owned()
            }
        }
    }

    #[test]
    fn questions_and_answers() {
        let check =
            |client: &str, name: &str, kind: RecordType, rotation: usize, expected: &str| {
                assert_eq!(
                    resolve(&question(name, kind), client, rotation),
                    expected,
                    "{client} asks for {kind} {name}"
                );
            };
        use RecordType::{A, AAAA, MX, PTR};
        check("10.1.0.2", "db.", A, 0, "NoError 10.1.0.2");
        check("10.1.0.2", "DB.", A, 0, "NoError 10.1.0.2");
        check("10.1.0.2", "redis.", A, 0, "NoError 10.1.0.2");
        check("10.1.0.2", "db.red.", A, 0, "NoError 10.1.0.2");
        check("10.1.0.2", "web.", A, 0, "NoError 10.1.0.3 10.1.0.4");
        check("10.1.0.2", "web.", A, 1, "NoError 10.1.0.4 10.1.0.3");
        check(
            "10.1.0.2",
            "web.",
            A,
            usize::MAX - 2,
            "NoError 10.1.0.4 10.1.0.3",
        );
        check("10.1.0.2", "db.", AAAA, 0, "NoError fd00:1::a01:2");
        check(
            "10.1.0.2",
            "web.",
            AAAA,
            1,
            "NoError fd00:1::a01:4 fd00:1::a01:3",
        );
        check("10.3.0.2", "safe.", AAAA, 0, "NoError");
        check("10.1.0.2", "example.com.", AAAA, 0, "forward");
        check("10.9.1.2", "api.", AAAA, 0, "NoError fd00:9::a09:9");
        // One of its two tasks has no IPv6.
        check("10.9.1.2", "tasks.api.", AAAA, 0, "NoError fd00:9::a09:202");
        check("10.9.1.2", "idle.", AAAA, 0, "NoError");
        check("10.1.0.2", "db.", MX, 0, "NoError");
        check("10.1.0.2", "lone.", A, 0, "forward");
        check("10.1.0.4", "lone.", A, 0, "NoError 10.2.0.3");
        check("10.1.0.4", "web2.blue.", A, 0, "NoError 10.2.0.2");
        check("10.1.0.2", "example.com.", A, 0, "forward");
        check("10.1.0.2", "plain.", A, 0, "forward");
        check("10.1.0.2", ".", A, 0, "forward");
        check(
            "10.1.0.2",
            "3.0.1.10.in-addr.arpa.",
            PTR,
            0,
            "NoError web1.red.",
        );
        check("10.1.0.2", "99.0.1.10.in-addr.arpa.", PTR, 0, "NXDomain");
        check("10.1.0.2", "3.0.2.10.in-addr.arpa.", PTR, 0, "forward");
        check("10.1.0.2", "1.in-addr.arpa.", PTR, 0, "forward");
        let ipv6 = |last: &str| {
            format!(
                "{last}.0.0.0.1.0.a.0.{}1.0.0.0.0.0.d.f.ip6.arpa.",
                "0.".repeat(16)
            )
        };
        check("10.1.0.2", &ipv6("3"), PTR, 0, "NoError web1.red.");
        check("10.1.0.2", &ipv6("9"), PTR, 0, "forward");
        check("10.1.0.2", "1.ip6.arpa.", PTR, 0, "forward");
        check("10.9.1.2", "api.", A, 0, "NoError 10.9.0.9");
        check(
            "10.9.1.2",
            "Tasks.API.wide.",
            A,
            1,
            "NoError 10.9.2.2 10.9.1.2",
        );
        check("10.9.1.2", "idle.", A, 0, "NoError");
        check(
            "10.9.1.2",
            "2.2.9.10.in-addr.arpa.",
            PTR,
            0,
            "NoError api.2.wide.",
        );
        check("10.9.1.2", "3.2.9.10.in-addr.arpa.", PTR, 0, "NXDomain");
        check("10.1.0.2", "api.", A, 0, "forward");
        check("10.3.0.2", "safe.", A, 0, "NoError 10.3.0.2");
        check("10.3.0.2", "example.com.", A, 0, "Refused");

        let mut two = question("db.", A);
        two.add_query(Query::query(Name::from_ascii("web.").unwrap(), A));
        assert_eq!(resolve(&two, "10.1.0.2", 0), "FormErr");
        let mut status = question("db.", A);
        status.metadata.op_code = OpCode::Status;
        assert_eq!(resolve(&status, "10.1.0.2", 0), "NotImp");
        let mut chaos = question("db.", A);
        chaos.queries[0].set_query_class(DNSClass::CH);
        assert_eq!(resolve(&chaos, "10.1.0.2", 0), "forward");
    }

    #[test]
    fn responses_get_no_answer() {
        let asked = question("db.", RecordType::A);
        let read = |message: &Message| read_question(&message.to_vec().unwrap());
        assert!(read(&asked).is_some());
        let Resolution::Answer(refused) = failure(&asked, ResponseCode::FormErr) else {
            panic!()
        };
        assert!(read(&refused).is_none() && read_question(b"x").is_none());
    }

    #[test]
    fn an_oversized_response_is_marked_as_truncated() {
        let question = question("many.", RecordType::A);
        let mut zone = Zone::default();
        zone.names.insert(
            "many".to_owned(),
            (0..100).map(|n| Ipv4Addr::new(10, 0, 0, n)).collect(),
        );
        let Resolution::Answer(full) = answer(&question, &zone, 0) else {
            panic!()
        };
        let cut = Message::from_vec(&pack(&full, 512).unwrap()).unwrap();
        assert!(cut.metadata.truncation && cut.answers.is_empty());
        let whole = Message::from_vec(&pack(&full, 4096).unwrap()).unwrap();
        assert!(!whole.metadata.truncation && whole.answers.len() == 100);

        let mut crowd = Message::query();
        for number in 0..100 {
            let name = Name::from_ascii(format!("{number:060}.")).unwrap();
            crowd.add_query(Query::query(name, RecordType::A));
        }
        let Resolution::Answer(refused) = answer(&crowd, &zone, 0) else {
            panic!()
        };
        assert!(pack(&refused, 512).unwrap().len() <= 512);
    }

    proptest! {
        #[test]
        fn no_bytes_bring_it_down(bytes: Vec<u8>) {
            if let Some(message) = read_question(&bytes) {
                answer(&message, &directory().zone(Ipv4Addr::new(10, 1, 0, 1), Ipv4Addr::new(10, 1, 0, 2), |_| false), 3);
            }
        }
    }
}
