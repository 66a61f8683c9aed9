//! Reads a file as a stream of records, in any of the supported encodings and line ends.

use super::Problem;
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};

pub(super) const MAX_COLUMNS: usize = 2_000;
const MAX_RECORD_BYTES: usize = 1 << 20;
const UTF16_CHUNK_BYTES: u64 = 8192;

/// The trimmed fields of one record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Record {
    /// The line on which it starts, from 1.
    pub(super) line: usize,
    /// At most 1 more than [`MAX_COLUMNS`].
    pub(super) cells: Vec<String>,
}

impl Record {
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    /// Returns the number of fields up to the last one with text.
    pub(super) fn width(&self) -> usize {
        self.cells
            .iter()
            .rposition(|cell| !cell.is_empty())
            .map_or(0, |last| last + 1)
    }
}

pub(super) trait Input: Read + Seek {}

impl<T: Read + Seek> Input for T {}

/// Converts 2 bytes to a code unit of UTF-16.
type ByteOrder = fn([u8; 2]) -> u16;

/// A file that can be read several times.
pub(super) struct Source<'a> {
    input: Box<dyn Input + 'a>,
    /// The length when it was opened. Rows that are appended later are not read.
    length: u64,
    utf16: Option<ByteOrder>,
}

impl<'a> Source<'a> {
    /// Detects the encoding. Fails with the cause if the file is not text.
    pub(super) fn new(mut input: Box<dyn Input + 'a>) -> Result<Self, String> {
        let mut start = Vec::new();
        let read = Read::take(&mut input, 4).read_to_end(&mut start);
        let length = read.and_then(|_| input.seek(SeekFrom::End(0)));
        let length = length.map_err(|e| e.to_string())?;
        let utf16: Option<ByteOrder> = match start[..] {
            [b'P', b'K', 3, 4] | [0xd0, 0xcf, ..] => {
                return Err("it is a workbook or an archive; save the sheet as CSV".into());
            }
            [0x1f, 0x8b, ..] => return Err("it is compressed with gzip; unpack it".into()),
            [0xff, 0xfe, ..] | [_, 0, ..] => Some(u16::from_le_bytes),
            [0xfe, 0xff, ..] | [0, _, ..] => Some(u16::from_be_bytes),
            _ => None,
        };
        Ok(Self {
            input,
            length,
            utf16,
        })
    }

    pub(super) fn first_line(&mut self) -> Result<String, Problem> {
        let mut lines = self.lines()?;
        lines.advance().map_err(|e| (1, e.to_string()))?;
        Ok(lines.line.trim_end_matches('\n').to_owned())
    }

    /// Starts to read the records from the beginning of the file.
    pub(super) fn records(&mut self, delimiter: u8) -> Result<Records<'_>, Problem> {
        let reader = csv::ReaderBuilder::new()
            .delimiter(delimiter)
            .has_headers(false)
            .flexible(true)
            .from_reader(self.lines()?);
        Ok(Records {
            reader,
            fields: csv::StringRecord::new(),
            record: Record::default(),
        })
    }

    fn lines(&mut self) -> Result<Lines<'_>, Problem> {
        self.input.rewind().map_err(|e| (1, e.to_string()))?;
        let input = Read::take(&mut self.input, self.length);
        let input: Box<dyn BufRead + '_> = match self.utf16 {
            Some(order) => Box::new(BufReader::new(Utf16 {
                input,
                order,
                decoded: VecDeque::new(),
            })),
            None => Box::new(BufReader::new(input)),
        };
        Ok(Lines {
            input,
            raw: Vec::new(),
            line: String::new(),
            served: 0,
            is_after_return: false,
            allowance: MAX_RECORD_BYTES,
        })
    }
}

/// The records of a file, without blank lines and comments.
pub(super) struct Records<'a> {
    reader: csv::Reader<Lines<'a>>,
    fields: csv::StringRecord,
    record: Record,
}

impl Records<'_> {
    /// Returns the next record, whose memory the following call uses again.
    pub(super) fn read(&mut self) -> Result<Option<&Record>, Problem> {
        loop {
            let line = self.reader.position().line() as usize;
            self.reader.get_mut().allowance = MAX_RECORD_BYTES;
            let read = self.reader.read_record(&mut self.fields);
            if !read.map_err(|e| (line, e.to_string()))? {
                return Ok(None);
            }
            self.record.line = line;
            let cells = &mut self.record.cells;
            cells.resize_with(self.fields.len().min(MAX_COLUMNS + 1), String::new);
            for (cell, field) in cells.iter_mut().zip(&self.fields) {
                // The reader keeps the quotes of a field that follows a space. Fixed-width
                // exports pad with NUL.
                let text = field.trim().trim_matches(['"', '\'', '\0']).trim();
                text.clone_into(cell);
            }
            let width = self.record.width();
            if width > 1 || width == 1 && !self.record.cell(0).starts_with('#') {
                return Ok(Some(&self.record));
            }
        }
    }
}

/// Decodes each line as UTF-8 or else Latin-1, and ends it with `\n`.
struct Lines<'a> {
    input: Box<dyn BufRead + 'a>,
    raw: Vec<u8>,
    /// Empty at the end of the file.
    line: String,
    /// The number of bytes of `line` that have been read.
    served: usize,
    is_after_return: bool,
    /// The number of bytes by which the current record may still grow.
    allowance: usize,
}

impl Lines<'_> {
    fn advance(&mut self) -> io::Result<()> {
        self.line.clear();
        self.served = 0;
        if !self.read_raw()? {
            return Ok(());
        }
        match str::from_utf8(&self.raw) {
            Ok(text) => self.line.push_str(text),
            Err(_) => self.line.extend(self.raw.iter().copied().map(char::from)),
        }
        // A byte order mark also starts each of several concatenated files. DOS ends a file with ^Z.
        if !self.raw.is_ascii() || self.raw.contains(&0x1a) {
            self.line.retain(|c| c != '\u{feff}' && c != '\x1a');
        }
        // The CSV reader would count an empty line as the start of the next record.
        let end = if self.line.is_empty() { " \n" } else { "\n" };
        self.line.push_str(end);
        Ok(())
    }

    /// Reads the bytes up to the next line end. Returns `false` at the end of the file.
    fn read_raw(&mut self) -> io::Result<bool> {
        self.raw.clear();
        loop {
            let buffer = self.input.fill_buf()?;
            if buffer.is_empty() {
                return Ok(!self.raw.is_empty());
            }
            if std::mem::take(&mut self.is_after_return) && buffer[0] == b'\n' {
                self.input.consume(1);
                continue;
            }
            let end = buffer.iter().position(|b| matches!(b, b'\n' | b'\r'));
            let length = end.unwrap_or(buffer.len());
            self.raw.extend_from_slice(&buffer[..length]);
            self.is_after_return = buffer.get(length) == Some(&b'\r');
            let used = length + usize::from(end.is_some());
            self.input.consume(used);
            self.allowance = self.allowance.checked_sub(used).ok_or_else(|| {
                io::Error::other("the row is longer than 1 MiB, or a quote is not closed")
            })?;
            if end.is_some() {
                return Ok(true);
            }
        }
    }
}

impl Read for Lines<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.served == self.line.len() {
            self.advance()?;
        }
        let mut rest = &self.line.as_bytes()[self.served..];
        let count = rest.read(buffer)?;
        self.served += count;
        Ok(count)
    }
}

/// Converts UTF-16 to UTF-8.
struct Utf16<R> {
    input: R,
    order: ByteOrder,
    decoded: VecDeque<u8>,
}

impl<R: Read> Utf16<R> {
    fn units(&mut self, max_bytes: u64) -> io::Result<Vec<u16>> {
        let mut bytes = Vec::new();
        Read::take(&mut self.input, max_bytes).read_to_end(&mut bytes)?;
        let pairs = bytes.as_chunks::<2>().0;
        Ok(pairs.iter().copied().map(self.order).collect())
    }
}

impl<R: Read> Read for Utf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decoded.is_empty() {
            let mut units = self.units(UTF16_CHUNK_BYTES)?;
            // Keep a surrogate pair together.
            if matches!(units.last(), Some(0xd800..=0xdbff)) {
                units.extend(self.units(2)?);
            }
            self.decoded = String::from_utf16_lossy(&units).into_bytes().into();
        }
        self.decoded.read(buffer)
    }
}
