//! What Linux says about a listen queue, and a rule as a classic BPF program.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

use libc::{
    BPF_ABS, BPF_ALU, BPF_B, BPF_IMM, BPF_JA, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_LD, BPF_LDX, BPF_MEM, BPF_MISC,
    BPF_RET, BPF_RSH, BPF_ST, BPF_TAX, BPF_TXA, BPF_W,
};
use socket2::{SockFilter, SockRef};

use crate::rule::{IPV4, Rule, Source};

/// A filter returns how many bytes of the packet to keep.
const PASS: u32 = u32::MAX;
const DROP: u32 = 0;
/// Offsets in a packet, which a filter sees from the TCP header on.
const TCP_FLAGS: u32 = 13;
const IP_VERSION: u32 = libc::SKF_NET_OFF.cast_unsigned();
const IPV4_SOURCE: u32 = IP_VERSION + 12;
const IPV6_SOURCE: u32 = IP_VERSION + 8;
const RANDOM: u32 = (libc::SKF_AD_OFF + libc::SKF_AD_RANDOM).cast_unsigned();
const SYN: u32 = 0x02;
/// One of so many SYNs passes a [`Rule::Only`] without being listed. A power of two.
const UNLISTED_ODDS: u32 = 16;

/// Returns how many whole quarters of the queue are taken, or `None` if it is empty or the system does not say.
#[allow(unsafe_code, reason = "neither rustix nor socket2 wraps TCP_INFO")]
pub(crate) fn quarters_full(listener: BorrowedFd<'_>) -> Option<u32> {
    // `struct tcp_info` up to `tcpi_unacked` and `tcpi_sacked`, in which a listener reports its queue.
    let mut info = [0_u32; 8];
    let mut bytes = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the kernel writes at most `bytes` bytes to `info`, for which any bits are valid.
    let status = unsafe {
        libc::getsockopt(
            listener.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut bytes,
        )
    };
    let [.., waiting, capacity] = info;
    waiting
        .saturating_mul(4)
        .checked_div(capacity)
        .filter(|_| status == 0 && waiting > 0)
}

/// Replaces the filter of a listener, or removes it.
pub(crate) fn filter(listener: BorrowedFd<'_>, rule: Option<Rule>) -> io::Result<()> {
    let socket = SockRef::from(&listener);
    // First, as the old filter counts against the memory for the new one.
    match socket.detach_filter() {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => rule.map_or(Ok(()), |rule| socket.attach_filter(&program(rule))),
    }
}

fn program(rule: Rule) -> Vec<SockFilter> {
    let (sources, if_listed, odds) = match rule {
        Rule::AllBut(sources) => (sources, DROP, 1),
        Rule::Only(sources) => (sources, PASS, UNLISTED_ODDS),
    };
    let mut program = vec![
        // Accepted sockets inherit the filter, so everything but a SYN passes.
        step(BPF_LD | BPF_B | BPF_ABS, TCP_FLAGS),
        skip(BPF_JSET, SYN, [1, 0]),
        step(BPF_RET, PASS),
        // Loads the first word of the packet's `Source` into X, and the second into A and memory.
        step(BPF_LD | BPF_B | BPF_ABS, IP_VERSION),
        step(BPF_ALU | BPF_RSH, 4),
        skip(BPF_JEQ, 4, [0, 3]),
        step(BPF_LDX | BPF_IMM, IPV4),
        step(BPF_LD | BPF_W | BPF_ABS, IPV4_SOURCE),
        step(BPF_JMP | BPF_JA, 3),
        step(BPF_LD | BPF_W | BPF_ABS, IPV6_SOURCE),
        step(BPF_MISC | BPF_TAX, 0),
        step(BPF_LD | BPF_W | BPF_ABS, IPV6_SOURCE + 4),
        step(BPF_ST, 0),
    ];
    for Source([first, second]) in sources {
        program.extend([
            skip(BPF_JEQ, second, [0, 4]),
            step(BPF_MISC | BPF_TXA, 0),
            skip(BPF_JEQ, first, [0, 1]),
            step(BPF_RET, if_listed),
            step(BPF_LD | BPF_MEM, 0),
        ]);
    }
    program.extend([
        step(BPF_LD | BPF_W | BPF_ABS, RANDOM),
        skip(BPF_JSET, odds - 1, [0, 1]),
        step(BPF_RET, DROP),
        step(BPF_RET, PASS),
    ]);
    program
}

const fn step(code: u32, operand: u32) -> SockFilter {
    SockFilter::new(code as u16, 0, 0, operand)
}

const fn skip(test: u32, operand: u32, [if_true, if_false]: [u8; 2]) -> SockFilter {
    SockFilter::new((BPF_JMP | test) as u16, if_true, if_false, operand)
}
