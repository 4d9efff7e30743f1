//! Whole messages and their answers for an hp-p2p contract, as protocols/messages.md of hp-p2p specifies them.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::io::FromRawFd;
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

const START: u8 = 0x1e;
/// Further messages of a user in one ledger are dropped, so that nobody can exhaust its time or output.
const MAX_USER_MESSAGES: usize = 4096;
const MAX_USER_OUTPUT: usize = 8 << 20;
const MAX_OUTPUT: usize = 32 << 20;

/// One message of a user.
#[allow(dead_code)]
pub struct Request<'a> {
    /// The user's public key, as 64 hex digits.
    pub user: &'a str,
    /// The message as the user sent it.
    pub bytes: Vec<u8>,
    /// True in a read, which runs on one node. The handler must then write no file.
    pub read_only: bool,
    /// The ledger's time in seconds since 1970. Use it in place of the clock.
    pub time: u64,
    /// The ledger's hash, in hex. As a seed, it gives all nodes the same random numbers.
    pub ledger_hash: &'a str,
}

/// What was at a path before a change.
enum Before {
    Nothing,
    Folder,
    Length(u64),
    Content(Vec<u8>, Permissions),
}

/// The changes of the current request, oldest first. None in a read.
static UNDOS: Mutex<Option<Vec<(PathBuf, Before)>>> = Mutex::new(None);

fn change(path: &Path, only_adds: bool, act: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let refuse = |reason| io::Error::new(io::ErrorKind::PermissionDenied, reason);
    let mut undos = UNDOS.lock().unwrap();
    let undos = undos
        .as_mut()
        .ok_or_else(|| refuse("a read cannot change the state"))?;
    let before = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Before::Nothing,
        Err(error) => return Err(error),
        Ok(found) if found.is_dir() => Before::Folder,
        Ok(found) if !found.is_file() => return Err(refuse("only files and folders can change")),
        Ok(found) if only_adds => Before::Length(found.len()),
        Ok(found) => Before::Content(fs::read(path)?, found.permissions()),
    };
    // A write that fails may have begun.
    undos.push((path.into(), before));
    act()
}

fn remove_entry(path: &Path) -> io::Result<()> {
    if fs::symlink_metadata(path)?.is_dir() {
        fs::remove_dir(path)
    } else {
        fs::remove_file(path)
    }
}

/// A change that cannot be undone fails the whole ledger, which the node then undoes.
fn end_request(has_succeeded: bool) -> io::Result<()> {
    let mut undos = UNDOS.lock().unwrap();
    for (path, before) in undos.iter_mut().flat_map(|list| list.drain(..).rev()) {
        match before {
            _ if has_succeeded => {}
            Before::Nothing if !path.exists() => {}
            Before::Nothing => remove_entry(&path)?,
            Before::Folder => fs::create_dir_all(path)?,
            Before::Length(length) => OpenOptions::new().write(true).open(path)?.set_len(length)?,
            Before::Content(content, permissions) => {
                fs::write(&path, content)?;
                fs::set_permissions(path, permissions)?;
            }
        }
    }
    Ok(())
}

/// Like `fs::write`, but the change lasts only if the request succeeds. It fails in a read, and for a symbolic link.
#[allow(dead_code)]
pub fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let (path, content) = (path.as_ref(), content.as_ref());
    change(path, false, || fs::write(path, content))
}

/// Like `write`, but adds to the end of the file.
#[allow(dead_code)]
pub fn append(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    let (path, content) = (path.as_ref(), content.as_ref());
    change(path, true, || {
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        file.write_all(content)
    })
}

/// Removes a file or an empty folder, which comes back if the request fails.
#[allow(dead_code)]
pub fn remove(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    change(path, false, || remove_entry(path))
}

/// Like `fs::create_dir`, but the folder goes if the request fails.
#[allow(dead_code)]
pub fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    change(path, true, || fs::create_dir(path))
}

struct Message<'a> {
    /// None for a plain line.
    id: Option<&'a [u8]>,
    /// None for a malformed frame.
    payload: Option<Vec<u8>>,
    /// The frame without its first byte, if the user asked to have it repeated before the answer.
    quote: Option<&'a [u8]>,
}

fn unescape(escaped: &[u8]) -> Option<Vec<u8>> {
    let (mut bytes, mut payload) = (escaped.iter(), Vec::new());
    while let Some(&byte) = bytes.next() {
        payload.push(match byte {
            b'\\' => match bytes.next()? {
                b'n' => b'\n',
                b's' => START,
                b'\\' => b'\\',
                _ => return None,
            },
            _ => byte,
        });
    }
    Some(payload)
}

fn parse_frame(frame: &[u8]) -> Message<'_> {
    let is_id = |id: &[u8]| {
        (1..=64).contains(&id.len())
            && id
                .iter()
                .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(byte))
    };
    match frame.splitn(3, |&byte| byte == b' ').collect::<Vec<_>>()[..] {
        [id, kind @ (b"request" | b"confirm"), rest] if is_id(id) => {
            let payload = rest.strip_suffix(b"\n").and_then(unescape);
            let quote = (kind == b"confirm" && payload.is_some()).then_some(frame);
            Message {
                id: Some(id),
                payload,
                quote,
            }
        }
        _ => Message {
            id: Some(b"-"),
            payload: None,
            quote: None,
        },
    }
}

fn parse_line(line: &[u8]) -> Option<Message<'_>> {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    let payload = Some(line.strip_suffix(b"\r").unwrap_or(line).to_vec());
    (!line.is_empty()).then_some(Message {
        id: None,
        payload,
        quote: None,
    })
}

fn split_messages(input: &[u8], read_only: bool) -> Vec<Message<'_>> {
    if read_only {
        let payload = Some(input.strip_suffix(b"\n").unwrap_or(input).to_vec());
        return vec![Message {
            id: Some(b"-"),
            payload,
            quote: None,
        }];
    }
    input
        .split_inclusive(|&byte| byte == b'\n')
        .flat_map(|line| line.split(|&byte| byte == START).enumerate())
        .filter_map(|(index, part)| {
            if index == 0 {
                parse_line(part)
            } else {
                Some(parse_frame(part))
            }
        })
        .take(MAX_USER_MESSAGES)
        .collect()
}

fn encode(id: Option<&[u8]>, answer: Result<String, String>) -> Vec<u8> {
    let (kind, prefix, text) = match answer {
        Ok(text) => ("text", "", text),
        Err(text) => ("error", "error: ", text),
    };
    // A plain answer must not pass for several messages, a frame or a node's notice.
    if id.is_none() && !text.contains(['\n', '\x1e']) && !text.starts_with("{\"hotpocket\":") {
        return format!("{prefix}{text}\n").into_bytes();
    }
    let escaped = text
        .replace('\\', "\\\\")
        .replace('\n', "\\n")
        .replace('\x1e', "\\s");
    [
        &[START],
        id.unwrap_or(b"-"),
        format!(" {kind} {escaped}\n").as_bytes(),
    ]
    .concat()
}

/// Runs the contract: calls `handle` for each message of this ledger in the agreed order, and then returns.
///
/// The text of an `Ok` is the answer. An `Err` fails the request, and tells the user why. A panic also fails only its
/// request. What a failed request has changed through `write`, `append`, `remove` and `create_dir` is undone.
pub fn serve(mut handle: impl FnMut(&Request) -> Result<String, String>) -> io::Result<()> {
    let mut list = String::new();
    io::stdin().read_to_string(&mut list)?;
    // The node's JSON holds only names, numbers and hex digits, so its words are enough.
    let words: Vec<&str> = list
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    let after = |name| {
        let index = words.iter().position(|&word| word == name);
        &words[index.expect("a node must start this contract: try `hp-p2p dev`") + 1..]
    };
    let read_only = words.windows(2).any(|pair| pair == ["readonly", "true"]);
    *UNDOS.lock().unwrap() = (!read_only).then(Vec::new);
    let (time, ledger_hash) = (after("time")[0].parse().unwrap(), after("lcl")[0]);
    // SAFETY: The node has opened each descriptor for this process, and names it once.
    let open = |fd: &str| unsafe { File::from_raw_fd(fd.parse().unwrap()) };

    let mut users: Vec<&[&str]> = after("user")
        .chunks_exact(3)
        .take_while(|entry| entry[0].len() == 64)
        .collect();
    // The agreed order names the users with input by their places. Without it, the keys decide.
    if words.contains(&"order") {
        let places = after("order").iter().map_while(|word| word.parse().ok());
        users = places.map(|place: usize| users[place]).collect();
    }

    let mut written = 0;
    for entry in users {
        let mut input = Vec::new();
        open(entry[1]).read_to_end(&mut input)?;
        let mut output = BufWriter::new(open(entry[2]));
        let limit = MAX_OUTPUT.min(written + MAX_USER_OUTPUT);
        for Message { id, payload, quote } in split_messages(&input, read_only) {
            let answer = payload
                .ok_or_else(|| "malformed frame".into())
                .and_then(|bytes| {
                    let request = Request {
                        user: entry[0],
                        bytes,
                        read_only,
                        time,
                        ledger_hash,
                    };
                    catch_unwind(AssertUnwindSafe(|| handle(&request)))
                        .unwrap_or_else(|_| Err("the contract failed on this request".into()))
                });
            let mut data = quote.map_or(Vec::new(), |frame| [&[START], frame].concat());
            let is_answered = answer.is_ok();
            data.extend(encode(id, answer));
            let fits = written + data.len() <= limit;
            end_request(is_answered && fits)?;
            if !fits {
                break;
            }
            written += data.len();
            output.write_all(&data)?;
        }
        output.flush()?;
    }
    Ok(())
}
