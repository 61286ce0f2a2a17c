//! The text of a table, as `nft list table` shows it.

use std::fmt;

use super::table::{Datum, Element, Hook, HookPoint, Table, Type, words};
use super::wire::Family;

impl Type {
    fn name(self, family: Family) -> &'static str {
        match self {
            Type::Address | Type::Range if family == Family::Ip6 => "ipv6_addr",
            Type::Address | Type::Range => "ipv4_addr",
            Type::Ethernet => "ether_addr",
            Type::Protocol => "inet_proto",
            Type::Port => "inet_service",
            Type::Mark => "mark",
            Type::Index | Type::Zone => "integer",
            Type::Link => "ifname",
            Type::Verdict => "verdict",
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "table {} {} {{", self.family.name(), self.name)?;
        let mut first = true;
        let mut gap = |f: &mut fmt::Formatter<'_>| {
            if std::mem::take(&mut first) {
                Ok(())
            } else {
                writeln!(f)
            }
        };
        for set in &self.sets {
            gap(f)?;
            let (way, name): (_, fn(Type, Family) -> &'static str) = if set.is_by_expression() {
                ("typeof", Type::expression)
            } else {
                ("type", Type::name)
            };
            let concat = |types: &[Type]| {
                let names: Vec<&str> = types.iter().map(|t| name(*t, self.family)).collect();
                names.join(" . ")
            };
            if set.value.is_empty() {
                writeln!(f, "\tset {} {{\n\t\t{way} {}", set.name, concat(set.key))?;
            } else {
                writeln!(
                    f,
                    "\tmap {} {{\n\t\t{way} {} : {}",
                    set.name,
                    concat(set.key),
                    concat(set.value)
                )?;
            }
            if set.key == [Type::Range] {
                writeln!(f, "\t\tflags interval")?;
            }
            if let Some(seconds) = set.timeout {
                writeln!(
                    f,
                    "\t\tsize 65535\n\t\tflags dynamic,timeout\n\t\ttimeout {seconds}s"
                )?;
            }
            let elements: Vec<String> = set.elements.iter().map(Element::to_string).collect();
            if !elements.is_empty() {
                writeln!(
                    f,
                    "\t\telements = {{ {} }}",
                    elements.join(",\n\t\t\t     ")
                )?;
            }
            writeln!(f, "\t}}")?;
        }
        for chain in &self.chains {
            gap(f)?;
            writeln!(f, "\tchain {} {{", chain.name)?;
            if let Some(hook) = chain.hook {
                writeln!(f, "\t\t{hook}")?;
            }
            for rule in &chain.rules {
                writeln!(f, "\t\t{}", words(rule, self.family))?;
            }
            writeln!(f, "\t}}")?;
        }
        writeln!(f, "}}")
    }
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let point = match self.point {
            HookPoint::Prerouting => "prerouting",
            HookPoint::Input => "input",
            HookPoint::Forward => "forward",
            HookPoint::Output => "output",
            HookPoint::Postrouting => "postrouting",
        };
        let priority = match (self.point, self.priority) {
            (_, -300) => "raw".to_owned(),
            (_, -150) => "mangle".to_owned(),
            (_, 0) => "filter".to_owned(),
            (HookPoint::Prerouting, -101) => "dstnat - 1".to_owned(),
            (HookPoint::Prerouting, -100) => "dstnat".to_owned(),
            (HookPoint::Prerouting, -99) => "dstnat + 1".to_owned(),
            (HookPoint::Postrouting, 99) => "srcnat - 1".to_owned(),
            (HookPoint::Postrouting, 100) => "srcnat".to_owned(),
            (_, other) => other.to_string(),
        };
        write!(
            f,
            "type {} hook {point} priority {priority}; policy accept;",
            self.kind
        )
    }
}

impl fmt::Display for Element {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let concat = |data: &[Datum]| {
            data.iter()
                .map(Datum::to_string)
                .collect::<Vec<_>>()
                .join(" . ")
        };
        f.write_str(&concat(&self.key))?;
        if !self.value.is_empty() {
            write!(f, " : {}", concat(&self.value))?;
        }
        Ok(())
    }
}

impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Datum::Address(address) => address.fmt(f),
            Datum::Range(net) => net.fmt(f),
            Datum::Protocol(protocol) => protocol.fmt(f),
            Datum::Port(port) => port.fmt(f),
            Datum::Link(name) => write!(f, "{name:?}"),
            Datum::Ethernet(mac) => mac.fmt(f),
            Datum::Index(number) => number.fmt(f),
            Datum::Mark(number) => write!(f, "{number:#010x}"),
            Datum::Zone(zone) => zone.fmt(f),
            Datum::Jump(chain) => write!(f, "jump {chain}"),
            Datum::Goto(chain) => write!(f, "goto {chain}"),
        }
    }
}
