package logstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"os"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/shoal-cluster/shoal/task/logstream"
)

// A segment file is a sequence of blocks. A block has the lines of one task:
//
//	prefix  the sizes of the next three parts, the checksum of the header, and the checksum of text and table
//	header  JSON
//	text    the messages as the task wrote them, compressed
//	table   the stream, time and size of each message, compressed
//
// A search reads the table only if the text has a match.
const (
	prefixSize = 20
	// blockSize is the amount of text at which a block is written.
	blockSize = 256 << 10
	// maxPart bounds the memory for one part of a block, also if the file is damaged.
	maxPart = 16 << 20
	// minCompressed is the size below which compression saves too little to justify an encoder's memory.
	minCompressed = 1 << 10
)

var errDamaged = errors.New("the file is damaged")

// cursor is the position in a container's log up to which lines are stored.
type cursor struct {
	File   uint64 `json:",omitempty"` // the hash of the first line of the engine's log file
	Offset int64  `json:",omitempty"` // the position in that file
	Time   int64  `json:",omitempty"` // the time of the newest line
	Count  int    `json:",omitempty"` // the number of messages with that time
}

// header describes a block. It has the cursor, so lines and cursor are stored together or not at all.
type header struct {
	Task, Name  string
	Details     string `json:",omitempty"`
	First, Last int64  // the times of the oldest and the newest message
	Cursor      cursor
	Start       bool `json:",omitempty"` // this is the task's first block
	Gap         bool `json:",omitempty"` // the engine may have deleted lines before this block
	Plain       bool `json:",omitempty"` // text and table are not compressed
}

// draft is a block that has not been written yet.
type draft struct {
	header
	text, table []byte
	previous    int64 // the time of the last message
}

func (d *draft) add(stream byte, at int64, text []byte) {
	if len(d.table) == 0 {
		d.First, d.Last = at, at
	}
	d.First, d.Last = min(d.First, at), max(d.Last, at)
	d.text = append(d.text, text...)
	d.table = binary.AppendVarint(d.table, at-d.previous)
	d.table = binary.AppendUvarint(d.table, uint64(len(text))<<2|uint64(stream))
	d.previous = at
	if at > d.Cursor.Time {
		d.Cursor.Time, d.Cursor.Count = at, 0
	}
	if at == d.Cursor.Time {
		d.Cursor.Count++
	}
}

// isFull keeps the parts of a long line in one block, so that a search sees the whole line.
func (d *draft) isFull() bool {
	return len(d.text) >= blockSize && d.text[len(d.text)-1] == '\n' || len(d.text) >= blockSize+logstream.MaxText
}

func (s *Store) encode(d *draft) ([]byte, error) {
	d.Plain = len(d.text) < minCompressed
	head, err := json.Marshal(d.header)
	if err != nil {
		return nil, err
	}
	pack := func(part, to []byte) []byte { return append(to, part...) }
	if !d.Plain {
		encoder, ok := s.encoders.Get().(*zstd.Encoder)
		if !ok {
			encoder, err = zstd.NewWriter(nil,
				zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(blockSize), zstd.WithEncoderCRC(false))
			if err != nil {
				return nil, err
			}
		}
		defer s.encoders.Put(encoder)
		pack = encoder.EncodeAll
	}
	out := append(make([]byte, prefixSize, prefixSize+len(head)+len(d.text)/3), head...)
	textAt := len(out)
	out = pack(d.text, out)
	tableAt := len(out)
	out = pack(d.table, out)
	prefix := []uint32{uint32(len(head)), uint32(tableAt - textAt), uint32(len(out) - tableAt), crc32.ChecksumIEEE(head), crc32.ChecksumIEEE(out[textAt:])}
	_, err = binary.Encode(out, binary.BigEndian, prefix)
	return out, err
}

// block is a block in a segment file.
type block struct {
	header
	path                string
	offset              int64 // where the text starts
	textSize, tableSize int64
	checksum            uint32
}

// blocks reads the headers of a segment. With an error, it returns the blocks before the damage. An incomplete last
// block is no error: its write was interrupted, so its lines were collected again.
func (g segment) blocks() (found []*block, err error) {
	f, err := os.Open(g.path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var prefix [prefixSize]byte
	field := func(i int) uint32 { return binary.BigEndian.Uint32(prefix[4*i:]) }
	for at := int64(0); at+prefixSize <= g.size; {
		if _, err := f.ReadAt(prefix[:], at); err != nil {
			return found, err
		}
		if max(field(0), field(1), field(2)) > maxPart {
			return found, errDamaged
		}
		b := &block{path: g.path, offset: at + prefixSize + int64(field(0)), textSize: int64(field(1)), tableSize: int64(field(2)), checksum: field(4)}
		end := b.offset + b.textSize + b.tableSize
		if end > g.size {
			break
		}
		head := make([]byte, field(0))
		if _, err := f.ReadAt(head, at+prefixSize); err != nil {
			return found, err
		}
		if crc32.ChecksumIEEE(head) != field(3) || json.Unmarshal(head, &b.header) != nil {
			return found, errDamaged
		}
		found, at = append(found, b), end
	}
	return found, nil
}

// blockReader reads blocks, and reuses its buffers.
type blockReader struct {
	grep             *logstream.Grep // nil selects all lines
	decoder          *zstd.Decoder
	raw, text, table []byte
}

func (r *blockReader) unpack(b *block, part, buf []byte) (_ []byte, err error) {
	if b.Plain {
		return append(buf[:0], part...), nil
	}
	if r.decoder == nil {
		r.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPart))
		if err != nil {
			return nil, err
		}
	}
	// The decoder is faster if the buffer has room to spare.
	return r.decoder.DecodeAll(part, slices.Grow(buf[:0], 2*blockSize))
}

// read calls emit for the messages of the matching lines. Their text is valid until the next call of read.
func (r *blockReader) read(b *block, emit func(logstream.Record)) error {
	f, err := os.Open(b.path)
	if err != nil {
		return err
	}
	defer f.Close()
	size := int(b.textSize + b.tableSize)
	r.raw = slices.Grow(r.raw[:0], size)[:size]
	if _, err := f.ReadAt(r.raw, b.offset); err != nil {
		return err
	}
	if crc32.ChecksumIEEE(r.raw) != b.checksum {
		return errDamaged
	}
	r.text, err = r.unpack(b, r.raw[:b.textSize], r.text)
	if err != nil {
		return err
	}
	wanted := []logstream.Span{{End: len(r.text)}}
	if r.grep != nil {
		wanted = r.grep.Lines(r.text)
	}
	if len(wanted) == 0 {
		return nil
	}
	r.table, err = r.unpack(b, r.raw[b.textSize:], r.table)
	if err != nil {
		return err
	}
	for table, at, start := r.table, int64(0), 0; len(wanted) > 0; {
		delta, n := binary.Varint(table)
		entry, m := binary.Uvarint(table[max(n, 0):])
		if n <= 0 || m <= 0 || entry>>2 > uint64(len(r.text)-start) {
			return errDamaged
		}
		end := start + int(entry>>2)
		table, at = table[n+m:], at+delta
		if end > wanted[0].Start {
			emit(logstream.Record{Stream: byte(entry & 3), Time: at, Text: r.text[start:end]})
		}
		for len(wanted) > 0 && wanted[0].End <= end {
			wanted = wanted[1:]
		}
		start = end
	}
	return nil
}
