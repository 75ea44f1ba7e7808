//! Fields of messages, and macros that convert a message field by field, in both directions.
//!
//! Most fields need no more than their name: [`Field`] knows how each type is written and checked.
//! Where a type alone does not tell, a wrapper of this module does: `last_cause: Text`.

use std::collections::BTreeMap;

use cell::Priority;
use cell::borglet::Incarnation;
use cell::container::PARTS_COUNT_MAX;
use cell::live::{Settings, Timestamp};
use cell::spec::JobSpec;

use crate::error::WireError;
use crate::limits::{
    AMOUNT_MAX, CHUNK_BYTES_MAX, LIST_COUNT_MAX, MACHINE_TASK_COUNT_MAX, PORTS_BYTES_MAX, at_most,
    bytes, cut, list, name, name_if, plain_list, words,
};
use crate::parts::{Coded, decode, read_hash, read_job, read_settings, write_job, write_settings};
use crate::wire;

/// Value that a message holds as a `W`. `field` is the field's name in errors.
pub(crate) trait Field<W>: Sized {
    fn write(self, field: &str) -> Result<W, WireError>;
    fn read(field: &str, wire: W) -> Result<Self, WireError>;
}

/// Implements the conversions between a type and its message. Fields of the same name come first,
/// and after a semicolon those that have another name in the message: `since = since_ms`.
macro_rules! message {
    ($own:ty = $wire:ty {
        $($same:ident $(: $as:ident)?),* $(,)?
        $(; $($field:ident $(: $with:ident)? = $to:ident),+ $(,)?)?
    }) => {
        impl TryFrom<$own> for $wire {
            type Error = crate::WireError;

            fn try_from(own: $own) -> Result<Self, crate::WireError> {
                Ok(Self {
                    $($same: crate::field::message!(@write own.$same, $same $($as)?),)*
                    $($($to: crate::field::message!(@write own.$field, $to $($with)?),)+)?
                })
            }
        }

        impl TryFrom<$wire> for $own {
            type Error = crate::WireError;

            fn try_from(message: $wire) -> Result<Self, crate::WireError> {
                Ok(Self {
                    $($same: crate::field::message!(@read message.$same, $same $($as)?),)*
                    $($($field: crate::field::message!(@read message.$to, $to $($with)?),)+)?
                })
            }
        }

        crate::field::part!($own = $wire);
    };
    (@write $value:expr, $name:ident) => {
        crate::field::Field::write($value, stringify!($name))?
    };
    (@write $value:expr, $name:ident $as:ident) => {
        crate::field::Field::write($as { it: $value }, stringify!($name))?
    };
    (@read $value:expr, $name:ident) => {
        crate::field::Field::read(stringify!($name), $value)?
    };
    (@read $value:expr, $name:ident $as:ident) => {{
        let $as { it } = crate::field::Field::read(stringify!($name), $value)?;
        it
    }};
}
pub(crate) use message;

/// Implements the conversions between a type and a message that has the same fields, all of them
/// plain numbers. They cannot fail.
macro_rules! same_fields {
    ($own:ty = $wire:ty { $($field:ident),+ $(,)? }) => {
        impl From<$own> for $wire {
            fn from(own: $own) -> Self {
                Self { $($field: own.$field),+ }
            }
        }

        impl From<$wire> for $own {
            fn from(message: $wire) -> Self {
                Self { $($field: message.$field),+ }
            }
        }

        crate::field::part!($own = $wire);
    };
}
pub(crate) use same_fields;

/// Makes a type that has a message of its own a field of other messages.
macro_rules! part {
    ($own:ty = $wire:ty) => {
        impl crate::field::Field<Option<$wire>> for $own {
            fn write(self, field: &str) -> Result<Option<$wire>, crate::WireError> {
                crate::reply::convert(field, self).map(Some)
            }

            fn read(field: &str, wire: Option<$wire>) -> Result<Self, crate::WireError> {
                crate::reply::convert(field, crate::error::required(field, wire)?)
            }
        }

        impl crate::field::Field<Option<$wire>> for Option<$own> {
            fn write(self, field: &str) -> Result<Option<$wire>, crate::WireError> {
                self.map(|own| crate::reply::convert(field, own)).transpose()
            }

            fn read(field: &str, wire: Option<$wire>) -> Result<Self, crate::WireError> {
                wire.map(|wire| crate::reply::convert(field, wire)).transpose()
            }
        }
    };
}
pub(crate) use part;

/// Implements [`Field`] for plain values, which messages hold as they are.
macro_rules! plain {
    ($($own:ty),+) => {$(
        impl Field<$own> for $own {
            fn write(self, _: &str) -> Result<Self, WireError> {
                Ok(self)
            }

            fn read(_: &str, wire: Self) -> Result<Self, WireError> {
                Ok(wire)
            }
        }
    )+};
}
plain!(bool, u32, u64, Option<u32>, Option<u64>, Vec<Vec<u8>>);

/// Implements [`Field`] by a function for each direction.
macro_rules! field {
    ($own:ty as $wire:ty { $write:expr, $read:expr }) => {
        impl Field<$wire> for $own {
            fn write(self, field: &str) -> Result<$wire, WireError> {
                let write: fn(&str, Self) -> Result<$wire, WireError> = $write;
                write(field, self)
            }

            fn read(field: &str, wire: $wire) -> Result<Self, WireError> {
                let read: fn(&str, $wire) -> Result<Self, WireError> = $read;
                read(field, wire)
            }
        }
    };
}

// Names, which must not be empty.
field!(String as String { name, name });
field!(Option<String> as Option<String> { name_if, name_if });
field!(Timestamp as u64 { |_, own| Ok(own.0), |_, wire| Ok(Self(wire)) });
field!(Option<Timestamp> as Option<u64> {
    |_, own| Ok(own.map(|time| time.0)),
    |_, wire| Ok(wire.map(Timestamp))
});
field!(Option<Incarnation> as Option<u64> {
    |_, own| Ok(own.map(|incarnation| incarnation.0)),
    |_, wire| Ok(wire.map(Incarnation))
});
field!(Priority as u32 {
    |_, own| Ok(own.get().into()),
    |field, wire| {
        let priority = at_most(field, wire.into(), Self::MAX.get().into())?;
        crate::error::required(field, Self::new(priority))
    }
});
// A port.
field!(Option<u16> as Option<u32> {
    |_, own| Ok(own.map(u32::from)),
    |field, wire| wire.map(|port| at_most(field, port.into(), u16::MAX.into())).transpose()
});
// A part of a spec.
field!(serde_json::Value as String {
    |_, own| Ok(own.to_string()),
    |field, wire| serde_json::from_str(&wire).map_err(|_| WireError::new(field, "is no JSON"))
});
// The hash of a state.
field!(u128 as Vec<u8> {
    |_, own| Ok(own.to_be_bytes().to_vec()),
    |field, wire| read_hash(field, &wire)
});
field!(Box<JobSpec> as String { |field, own| write_job(field, &own), read_job });
field!(Settings as String { |field, own| write_settings(field, &own), read_settings });

impl<T: Coded> Field<i32> for T {
    fn write(self, _: &str) -> Result<i32, WireError> {
        Ok(self.code())
    }

    fn read(field: &str, wire: i32) -> Result<Self, WireError> {
        decode(field, wire)
    }
}

/// Text for people, which is cut when it is sent.
pub(crate) struct Text<T> {
    pub it: T,
}
field!(Text<String> as String {
    |_, own| Ok(cut(own.it)),
    |field, wire| Ok(Self { it: words(field, wire)? })
});
field!(Text<Option<String>> as Option<String> {
    |_, own| Ok(own.it.map(cut)),
    |field, wire| Ok(Self { it: wire.map(|it| words(field, it)).transpose()? })
});
field!(Text<Vec<String>> as Vec<String> {
    |field, own| plain_list(field, own.it, LIST_COUNT_MAX, |_, it| Ok(cut(it))),
    |field, wire| Ok(Self { it: plain_list(field, wire, LIST_COUNT_MAX, words)? })
});

/// Names in a list.
pub(crate) struct Names {
    pub it: Vec<String>,
}
field!(Names as Vec<String> {
    |field, own| plain_list(field, own.it, LIST_COUNT_MAX, name),
    |field, wire| Ok(Self { it: plain_list(field, wire, LIST_COUNT_MAX, name)? })
});

/// Ports by name.
pub(crate) struct Ports {
    pub it: BTreeMap<String, u16>,
}
field!(Ports as Vec<wire::Port> {
    |field, own| {
        let ports = own.it.into_iter().collect();
        list(field, ports, PARTS_COUNT_MAX, |(port, number): (String, u16)| {
            Ok(wire::Port { name: name("name", port)?, number: number.into() })
        })
    },
    |field, wire| {
        let ports = list(field, wire, PARTS_COUNT_MAX, |port: wire::Port| {
            let number: u16 = at_most("number", port.number.into(), u16::MAX.into())?;
            Ok((name("name", port.name)?, number))
        });
        Ok(Self { it: ports?.into_iter().collect() })
    }
});

/// Ports by name, of which only so many are sent that a page of tasks fits into a message.
pub(crate) struct FirstPorts {
    pub it: BTreeMap<String, u16>,
}
field!(FirstPorts as Vec<wire::Port> {
    |field, own| {
        let mut byte_count = 0;
        let first = own.it.into_iter().take_while(|(name, _)| {
            byte_count += name.len() + 16;
            byte_count <= PORTS_BYTES_MAX
        });
        Ports { it: first.collect() }.write(field)
    },
    |field, wire| Ports::read(field, wire).map(|ports| Self { it: ports.it })
});

/// Amount of a resource.
pub(crate) struct Amount {
    pub it: u64,
}
field!(Amount as u64 {
    |field, own| at_most(field, own.it, AMOUNT_MAX),
    |field, wire| Ok(Self { it: at_most(field, wire, AMOUNT_MAX)? })
});

/// Piece of a file.
pub(crate) struct Chunk {
    pub it: Vec<u8>,
}
field!(Chunk as Vec<u8> {
    |field, own| bytes(field, own.it, CHUNK_BYTES_MAX),
    |field, wire| Ok(Self { it: bytes(field, wire, CHUNK_BYTES_MAX)? })
});

/// Truth value whose opposite is sent, so that the usual one takes no room.
pub(crate) struct Not {
    pub it: bool,
}
field!(Not as bool { |_, own| Ok(!own.it), |_, wire| Ok(Self { it: !wire }) });

/// Messages in a list of at most `MAX`.
pub(crate) struct Items<T, const MAX: usize> {
    pub it: Vec<T>,
}
/// Reasons, replicas and the like.
pub(crate) type List<T> = Items<T, LIST_COUNT_MAX>;
/// Tasks of one machine.
pub(crate) type TaskList<T> = Items<T, MACHINE_TASK_COUNT_MAX>;

impl<T: TryFrom<W>, W: TryFrom<T>, const MAX: usize> Field<Vec<W>> for Items<T, MAX>
where
    WireError: From<<T as TryFrom<W>>::Error> + From<<W as TryFrom<T>>::Error>,
{
    fn write(self, field: &str) -> Result<Vec<W>, WireError> {
        list(field, self.it, MAX, |item| W::try_from(item).map_err(WireError::from))
    }

    fn read(field: &str, wire: Vec<W>) -> Result<Self, WireError> {
        let it = list(field, wire, MAX, |item| T::try_from(item).map_err(WireError::from))?;
        Ok(Self { it })
    }
}
