//! The kernel's expressions that clauses are made of (`linux/netfilter/nf_tables.h`). Registers are
//! counted in words of 4 bytes from 0.

use ipnet::IpNet;

use super::attribute::*;
use super::clause::{Field, Is};
use super::table::octets;
use super::wire::{Attributes, Family};

pub(super) const META_PROTOCOL: u32 = 1;
pub(super) const META_PRIORITY: u32 = 2;
pub(super) const META_MARK: u32 = 3;
pub(super) const META_IIFNAME: u32 = 6;
pub(super) const META_OIFNAME: u32 = 7;
const META_IIFTYPE: u32 = 8;
pub(super) const META_SKUID: u32 = 10;
pub(super) const META_NFPROTO: u32 = 15;
pub(super) const META_L4PROTO: u32 = 16;
pub(super) const META_IIFKIND: u32 = 26;
pub(super) const META_OIFKIND: u32 = 27;
const LINK_HEADER: u32 = 0;
pub(super) const NETWORK_HEADER: u32 = 1;
pub(super) const TRANSPORT_HEADER: u32 = 2;
pub(super) const CT_STATE: u32 = 0;
pub(super) const CT_STATUS: u32 = 2;
pub(super) const CT_MARK: u32 = 3;
const CT_PROTO_DST: u32 = 12;
const CT_ZONE: u32 = 17;
const CT_DST_IP: u32 = 20;
const CT_DST_IP6: u32 = 22;
const CT_ORIGINAL: u8 = 0;
const FIB_RESULT_ADDRTYPE: u32 = 3;
const FIB_F_DADDR: u32 = 2;
const NAT_SNAT: u32 = 0;
const NAT_DNAT: u32 = 1;
const NUMGEN_RANDOM: u32 = 1;
pub(super) const LOOKUP_INVERTED: u32 = 1;
const DYNSET_ADD: u32 = 0;
const REJECT_ICMP_UNREACHABLE: u32 = 0;
const REJECT_TCP_RESET: u32 = 1;
const ICMP_PORT_UNREACHABLE: u8 = 3;
const ICMPV6_PORT_UNREACHABLE: u8 = 4;
pub(super) const NFT_RETURN: i32 = -5;
pub(super) const NFT_GOTO: i32 = -4;
pub(super) const NFT_JUMP: i32 = -3;
pub(super) const NF_DROP: i32 = 0;
pub(super) const NF_ACCEPT: i32 = 1;
// linux/netfilter/nf_conntrack_common.h
pub(super) const STATE_INVALID: u32 = 1;
pub(super) const STATE_ESTABLISHED: u32 = 1 << 1;
pub(super) const STATE_RELATED: u32 = 1 << 2;
pub(super) const STATE_NEW: u32 = 1 << 3;
pub(super) const STATE_UNTRACKED: u32 = 1 << 6;
pub(super) const IPS_DST_NAT: u32 = 1 << 5;
// netinet/tcp.h
pub(super) const TCP_FIN: u8 = 1;
pub(super) const TCP_SYN: u8 = 1 << 1;
pub(super) const TCP_RST: u8 = 1 << 2;
pub(super) const TCP_ACK: u8 = 1 << 4;
// linux/if_ether.h
pub(super) const ETH_P_IP: u16 = 0x0800;
// linux/if_arp.h
const ARPHRD_ETHER: u16 = 1;
// linux/rtnetlink.h
const RTN_LOCAL: u32 = 2;

/// `NFT_REG32_00`: the first of sixteen registers of 4 bytes. `NFT_REG_VERDICT` is 0.
const REGISTERS: u32 = 8;
const VERDICT_REGISTER: u32 = 0;

/// A rule's list of expressions.
#[derive(Debug)]
pub(crate) struct Expressions {
    pub(super) family: Family,
    pub(crate) list: Attributes,
}

impl Expressions {
    /// An empty list, for a table of this family.
    pub(super) fn of(family: Family) -> Expressions {
        Expressions {
            family,
            list: Attributes::default(),
        }
    }

    pub(super) fn add(&mut self, name: &str, fill: impl FnOnce(&mut Attributes)) -> &mut Self {
        self.list.nest(NFTA_LIST_ELEM, |element| {
            element
                .put_str(NFTA_EXPR_NAME, name)
                .nest(NFTA_EXPR_DATA, fill);
        });
        self
    }

    pub(super) fn meta(&mut self, key: u32, register: u32) -> &mut Self {
        self.add("meta", |a| {
            a.put_u32(NFTA_META_KEY, key)
                .put_u32(NFTA_META_DREG, REGISTERS + register);
        })
    }

    /// A property of the packet, such as its mark, becomes what the first register holds.
    pub(super) fn set_meta(&mut self, key: u32) -> &mut Self {
        self.add("meta", |a| {
            a.put_u32(NFTA_META_KEY, key)
                .put_u32(NFTA_META_SREG, REGISTERS);
        })
    }

    pub(super) fn ct(&mut self, key: u32) -> &mut Self {
        self.ct_into(key, 0)
    }

    pub(super) fn ct_into(&mut self, key: u32, register: u32) -> &mut Self {
        self.add("ct", |a| {
            a.put_u32(NFTA_CT_KEY, key)
                .put_u32(NFTA_CT_DREG, REGISTERS + register);
        })
    }

    pub(super) fn set_ct_mark(&mut self) -> &mut Self {
        self.add("ct", |a| {
            a.put_u32(NFTA_CT_KEY, CT_MARK)
                .put_u32(NFTA_CT_SREG, REGISTERS);
        })
    }

    /// Sets the conntrack zone for the original direction of the flow.
    pub(super) fn set_original_zone(&mut self) -> &mut Self {
        self.add("ct", |a| {
            a.put_u32(NFTA_CT_KEY, CT_ZONE)
                .put_u32(NFTA_CT_SREG, REGISTERS);
            a.put(NFTA_CT_DIRECTION, &[CT_ORIGINAL]);
        })
    }

    fn payload(&mut self, base: u32, offset: u32, length: u32, register: u32) -> &mut Self {
        self.add("payload", |a| {
            a.put_u32(NFTA_PAYLOAD_DREG, REGISTERS + register)
                .put_u32(NFTA_PAYLOAD_BASE, base)
                .put_u32(NFTA_PAYLOAD_OFFSET, offset)
                .put_u32(NFTA_PAYLOAD_LEN, length);
        })
    }

    /// Loads the frame's source Ethernet address.
    pub(super) fn sender(&mut self) -> &mut Self {
        self.meta(META_IIFTYPE, 0)
            .compare(Is::Same, &ARPHRD_ETHER.to_ne_bytes())
            .payload(LINK_HEADER, 6, 6, 0)
    }

    pub(super) fn source(&mut self, register: u32) -> &mut Self {
        match self.family {
            Family::Inet | Family::Ip | Family::Bridge => {
                self.payload(NETWORK_HEADER, 12, 4, register)
            }
            Family::Ip6 => self.payload(NETWORK_HEADER, 8, 16, register),
        }
    }

    pub(super) fn destination(&mut self, register: u32) -> &mut Self {
        match self.family {
            Family::Inet | Family::Ip | Family::Bridge => {
                self.payload(NETWORK_HEADER, 16, 4, register)
            }
            Family::Ip6 => self.payload(NETWORK_HEADER, 24, 16, register),
        }
    }

    pub(super) fn source_port(&mut self, register: u32) -> &mut Self {
        self.payload(TRANSPORT_HEADER, 0, 2, register)
    }

    pub(super) fn destination_port(&mut self, register: u32) -> &mut Self {
        self.payload(TRANSPORT_HEADER, 2, 2, register)
    }

    /// Loads the VNI: 3 bytes after the UDP header of 8 bytes and the flags (RFC 7348).
    pub(super) fn vxlan(&mut self) -> &mut Self {
        self.payload(TRANSPORT_HEADER, 12, 3, 0)
    }

    pub(super) fn protocol_and_port(&mut self) -> &mut Self {
        self.meta(META_L4PROTO, 0).destination_port(1)
    }

    pub(super) fn tcp_sequence(&mut self) -> &mut Self {
        self.payload(TRANSPORT_HEADER, 4, 4, 0)
    }

    pub(super) fn tcp_flags(&mut self) -> &mut Self {
        self.payload(TRANSPORT_HEADER, 13, 1, 0)
    }

    pub(super) fn is_tcp(&mut self) -> &mut Self {
        self.meta(META_L4PROTO, 0)
            .compare(Is::Same, &[libc::IPPROTO_TCP as u8])
    }

    pub(super) fn is_udp(&mut self) -> &mut Self {
        self.meta(META_L4PROTO, 0)
            .compare(Is::Same, &[libc::IPPROTO_UDP as u8])
    }

    pub(super) fn destination_type(&mut self) -> &mut Self {
        self.add("fib", |a| {
            a.put_u32(NFTA_FIB_DREG, REGISTERS)
                .put_u32(NFTA_FIB_RESULT, FIB_RESULT_ADDRTYPE)
                .put_u32(NFTA_FIB_FLAGS, FIB_F_DADDR);
        })
        .compare(Is::Same, &RTN_LOCAL.to_ne_bytes())
    }

    pub(super) fn compare(&mut self, is: Is, value: &[u8]) -> &mut Self {
        self.add("cmp", |a| {
            a.put_u32(NFTA_CMP_SREG, REGISTERS)
                .put_u32(NFTA_CMP_OP, is as u32)
                .nest(NFTA_CMP_DATA, |data| {
                    data.put(NFTA_DATA_VALUE, value);
                });
        })
    }

    /// Loads a field into the first registers.
    pub(super) fn field(&mut self, field: Field) -> &mut Self {
        match field {
            Field::Family => self.meta(META_NFPROTO, 0),
            Field::Protocol => self.meta(META_L4PROTO, 0),
            Field::Source => self.source(0),
            Field::Destination => self.destination(0),
            Field::OriginalDestination if self.family == Family::Ip6 => self.original(CT_DST_IP6),
            Field::OriginalDestination => self.original(CT_DST_IP),
            Field::SourcePort => self.source_port(0),
            Field::Port => self.destination_port(0),
            Field::OriginalPort => self.original(CT_PROTO_DST),
        }
    }

    fn original(&mut self, key: u32) -> &mut Self {
        self.add("ct", |a| {
            a.put_u32(NFTA_CT_KEY, key).put_u32(NFTA_CT_DREG, REGISTERS);
            a.put(NFTA_CT_DIRECTION, &[CT_ORIGINAL]);
        })
    }

    pub(super) fn between(&mut self, first: &[u8], last: &[u8]) -> &mut Self {
        if first == last {
            return self.compare(Is::Same, first);
        }
        self.add("range", |a| {
            a.put_u32(NFTA_RANGE_SREG, REGISTERS)
                .put_u32(NFTA_RANGE_OP, Is::Same as u32);
            for (kind, end) in [(NFTA_RANGE_FROM_DATA, first), (NFTA_RANGE_TO_DATA, last)] {
                a.nest(kind, |data| {
                    data.put(NFTA_DATA_VALUE, end);
                });
            }
        })
    }

    /// Applies a mask to the first registers.
    pub(super) fn mask(&mut self, mask: &[u8]) -> &mut Self {
        self.add("bitwise", |a| {
            a.put_u32(NFTA_BITWISE_SREG, REGISTERS)
                .put_u32(NFTA_BITWISE_DREG, REGISTERS);
            a.put_u32(NFTA_BITWISE_LEN, mask.len() as u32);
            a.nest(NFTA_BITWISE_MASK, |data| {
                data.put(NFTA_DATA_VALUE, mask);
            });
            a.nest(NFTA_BITWISE_XOR, |data| {
                data.put(NFTA_DATA_VALUE, &[0; 16][..mask.len()]);
            });
        })
    }

    pub(super) fn in_subnet(&mut self, is: Is, net: &IpNet) -> &mut Self {
        self.mask(&octets(net.netmask()))
            .compare(is, &octets(net.network()))
    }

    pub(super) fn has_bit(&mut self, bits: u32, set: bool) -> &mut Self {
        self.mask(&bits.to_ne_bytes())
            .compare(if set { Is::Other } else { Is::Same }, &[0; 4])
    }

    pub(super) fn lookup(&mut self, set: &str, into: Option<u32>) -> &mut Self {
        self.add("lookup", |a| {
            a.put_str(NFTA_LOOKUP_SET, set)
                .put_u32(NFTA_LOOKUP_SREG, REGISTERS);
            if let Some(register) = into {
                a.put_u32(NFTA_LOOKUP_DREG, REGISTERS + register);
            }
        })
    }

    /// Goes on unless the set has it.
    pub(super) fn lookup_none(&mut self, set: &str) -> &mut Self {
        self.add("lookup", |a| {
            a.put_str(NFTA_LOOKUP_SET, set)
                .put_u32(NFTA_LOOKUP_SREG, REGISTERS);
            a.put_u32(NFTA_LOOKUP_FLAGS, LOOKUP_INVERTED);
        })
    }

    /// Does what a map of verdicts says.
    pub(super) fn follow(&mut self, map: &str) -> &mut Self {
        self.add("lookup", |a| {
            a.put_str(NFTA_LOOKUP_SET, map)
                .put_u32(NFTA_LOOKUP_SREG, REGISTERS);
            a.put_u32(NFTA_LOOKUP_DREG, VERDICT_REGISTER);
        })
    }

    /// Puts what the registers hold into a set, unless it is there.
    pub(super) fn remember(&mut self, set: &str) -> &mut Self {
        self.add("dynset", |a| {
            a.put_str(NFTA_DYNSET_SET_NAME, set)
                .put_u32(NFTA_DYNSET_OP, DYNSET_ADD);
            a.put_u32(NFTA_DYNSET_SREG_KEY, REGISTERS);
        })
    }

    /// A random number below `of`.
    pub(super) fn random(&mut self, of: u32, register: u32) -> &mut Self {
        self.add("numgen", |a| {
            a.put_u32(NFTA_NG_DREG, REGISTERS + register)
                .put_u32(NFTA_NG_MODULUS, of);
            a.put_u32(NFTA_NG_TYPE, NUMGEN_RANDOM);
        })
    }

    pub(super) fn constant(&mut self, value: &[u8]) -> &mut Self {
        self.constant_into(value, 0)
    }

    pub(super) fn constant_into(&mut self, value: &[u8], register: u32) -> &mut Self {
        self.add("immediate", |a| {
            a.put_u32(NFTA_IMMEDIATE_DREG, REGISTERS + register).nest(
                NFTA_IMMEDIATE_DATA,
                |data| {
                    data.put(NFTA_DATA_VALUE, value);
                },
            );
        })
    }

    /// Translates the source to the address in the first register.
    pub(super) fn translate_source(&mut self) -> &mut Self {
        let family = self.family as u32;
        self.add("nat", |a| {
            a.put_u32(NFTA_NAT_TYPE, NAT_SNAT)
                .put_u32(NFTA_NAT_FAMILY, family);
            a.put_u32(NFTA_NAT_REG_ADDR_MIN, REGISTERS);
        })
    }

    /// Translates the destination to the address in the first register.
    pub(super) fn translate_destination(&mut self) -> &mut Self {
        let family = self.family as u32;
        self.add("nat", |a| {
            a.put_u32(NFTA_NAT_TYPE, NAT_DNAT)
                .put_u32(NFTA_NAT_FAMILY, family);
            a.put_u32(NFTA_NAT_REG_ADDR_MIN, REGISTERS);
        })
    }

    /// Translates the destination to the address in the first register and the port behind it.
    pub(super) fn translate_destination_and_port(&mut self) -> &mut Self {
        let family = self.family as u32;
        let port = REGISTERS + self.family.registers();
        self.add("nat", |a| {
            a.put_u32(NFTA_NAT_TYPE, NAT_DNAT)
                .put_u32(NFTA_NAT_FAMILY, family);
            a.put_u32(NFTA_NAT_REG_ADDR_MIN, REGISTERS)
                .put_u32(NFTA_NAT_REG_PROTO_MIN, port);
        })
    }

    pub(super) fn reject_by_reset(&mut self) -> &mut Self {
        self.add("reject", |a| {
            a.put_u32(NFTA_REJECT_TYPE, REJECT_TCP_RESET)
                .put(NFTA_REJECT_ICMP_CODE, &[0]);
        })
    }

    pub(super) fn reject_port(&mut self) -> &mut Self {
        let code = match self.family {
            Family::Inet | Family::Ip | Family::Bridge => ICMP_PORT_UNREACHABLE,
            Family::Ip6 => ICMPV6_PORT_UNREACHABLE,
        };
        self.add("reject", |a| {
            a.put_u32(NFTA_REJECT_TYPE, REJECT_ICMP_UNREACHABLE)
                .put(NFTA_REJECT_ICMP_CODE, &[code]);
        })
    }

    pub(super) fn verdict(&mut self, code: i32, chain: Option<&str>) -> &mut Self {
        self.add("immediate", |a| {
            a.put_u32(NFTA_IMMEDIATE_DREG, VERDICT_REGISTER)
                .nest(NFTA_IMMEDIATE_DATA, |data| verdict(data, code, chain));
        })
    }
}

/// A verdict as data: of a rule or of a map's element.
pub(super) fn verdict(data: &mut Attributes, code: i32, chain: Option<&str>) {
    data.nest(NFTA_DATA_VERDICT, |verdict| {
        verdict.put(NFTA_VERDICT_CODE, &code.to_be_bytes());
        if let Some(chain) = chain {
            verdict.put_str(NFTA_VERDICT_CHAIN, chain);
        }
    });
}
