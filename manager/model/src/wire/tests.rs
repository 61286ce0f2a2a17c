use std::collections::BTreeMap;

use prost::Message;
use spec::Timestamp;

#[derive(Clone, PartialEq, Message)]
#[prost(prost_path = "crate::wire")]
struct Typed {
    #[prost(message, required, tag = "1")]
    always: Timestamp,
    #[prost(message, optional, tag = "2")]
    maybe: Option<Timestamp>,
    #[prost(btree_map = "string, message", tag = "3")]
    named: BTreeMap<String, Timestamp>,
    #[prost(message, repeated, tag = "4")]
    several: Vec<Timestamp>,
}

/// The same message, as `prost` makes it from a `.proto` file.
#[derive(Clone, PartialEq, Message)]
struct Plain {
    #[prost(int64, tag = "1")]
    always: i64,
    #[prost(int64, tag = "2")]
    maybe: i64,
    #[prost(btree_map = "string, int64", tag = "3")]
    named: BTreeMap<String, i64>,
    #[prost(int64, repeated, tag = "4")]
    several: Vec<i64>,
}

#[test]
fn a_time_has_the_bytes_of_its_milliseconds() {
    for millis in [0, 1, -1, 1_767_323_045_678, i64::MAX] {
        let time = Timestamp::from_millis(millis);
        let typed = Typed {
            always: time,
            maybe: Timestamp::from_field(millis),
            named: [("a".to_owned(), time)].into(),
            several: Vec::new(),
        };
        let plain = Plain {
            always: millis,
            maybe: millis,
            named: [("a".to_owned(), millis)].into(),
            several: Vec::new(),
        };
        let bytes = plain.encode_to_vec();
        assert_eq!(typed.encode_to_vec(), bytes, "{millis}");
        assert_eq!(typed.encoded_len(), bytes.len(), "{millis}");
        assert_eq!(Typed::decode(bytes.as_slice()), Ok(typed));
    }
}

#[test]
fn a_list_of_times_is_read_whether_it_is_packed_or_not() {
    let plain = Plain {
        several: vec![5, 300],
        ..Plain::default()
    };
    let typed = Typed::decode(plain.encode_to_vec().as_slice()).unwrap();
    assert_eq!(typed.several, [5, 300].map(Timestamp::from_millis));
    assert_eq!(Plain::decode(typed.encode_to_vec().as_slice()), Ok(plain));
}
