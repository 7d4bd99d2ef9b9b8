package tree

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Size limits for extended attributes. The limits for a name and for a value are those of the Linux kernel.
const (
	maxXattrName  = 255
	maxXattrValue = 64 << 10
	maxXattrs     = 512 << 10 // total size of all attribute names and values of one file
)

// MaxEntry is an upper bound, in bytes, on the encoded size of any entry that Capture returns.
const MaxEntry = 1 << 20

// AppendString appends s to b, prefixed with the length of s.
func AppendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// AppendEntry appends the binary encoding of e to b. The encoding takes about 25 bytes plus the length of the path.
func AppendEntry(b []byte, e *Entry) []byte {
	b = AppendString(AppendString(b, e.Path), e.Target)
	for _, n := range [...]uint64{uint64(e.Kind), uint64(e.Mode), uint64(e.UID), uint64(e.GID), uint64(e.Mtime), uint64(e.Size), e.Device, uint64(len(e.Xattrs))} {
		b = binary.AppendUvarint(b, n)
	}
	for _, x := range e.Xattrs {
		b = AppendString(AppendString(b, x.Name), string(x.Value))
	}
	return b
}

// AppendStamp appends the encoding of s.
func AppendStamp(b []byte, s Stamp) []byte {
	for _, n := range [...]uint64{s.Inode, uint64(s.Size), uint64(s.Mtime), uint64(s.Ctime)} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// AppendExtents appends the binary encoding of sorted extents to b. Each extent takes about 20 bytes.
func AppendExtents(b []byte, extents []Extent) []byte {
	b = binary.AppendUvarint(b, uint64(len(extents)))
	var end int64
	for _, e := range extents {
		b = binary.AppendUvarint(b, uint64(e.Offset-end))
		b = append(binary.AppendUvarint(b, uint64(e.Length)), e.Hash[:]...)
		end = e.End()
	}
	return b
}

// Decoder decodes the data that the Append functions wrote. Its memory use is proportional to the size of the
// input, and the decoded values do not share memory with the input. After an error the decoded values are
// invalid, so check Err before using them.
type Decoder struct {
	Rest []byte // input that has not been decoded yet
	Err  error  // first error that occurred while decoding
}

var errShort = errors.New("a record ends too early")

func (d *Decoder) fail(err error) {
	if d.Err == nil && err != nil {
		d.Rest, d.Err = nil, err
	}
}

// Uint decodes a number that binary.AppendUvarint wrote. A number greater than limit is an error.
func (d *Decoder) Uint(field string, limit uint64) uint64 {
	n, size := binary.Uvarint(d.Rest)
	switch {
	case size <= 0:
		d.fail(errShort)
	case n > limit:
		d.fail(fmt.Errorf("%s is %d, but at most %d is possible", field, n, limit))
	default:
		d.Rest = d.Rest[size:]
		return n
	}
	return 0
}

// Size decodes a file size or offset. The value is limited so that adding two such values cannot overflow.
func (d *Decoder) Size(field string) int64 { return int64(d.Uint(field, maxSize)) }

func (d *Decoder) time() int64 { return int64(d.Uint("time", math.MaxUint64)) }

func (d *Decoder) take(n uint64) (b []byte) {
	if n > uint64(len(d.Rest)) {
		d.fail(errShort)
		return nil
	}
	b, d.Rest = d.Rest[:n], d.Rest[n:]
	return b
}

// String reads a string of at most limit bytes.
func (d *Decoder) String(field string, limit uint64) string {
	return string(d.take(d.Uint(field, limit)))
}

// Path decodes a path and validates it with CheckPath.
func (d *Decoder) Path() string {
	path := d.String("a path's length", MaxPath)
	d.fail(CheckPath(path))
	return path
}

// Entry decodes an Entry that AppendEntry wrote.
func (d *Decoder) Entry() Entry {
	e := Entry{
		Path:   d.Path(),
		Target: d.String("a link's length", MaxPath),
		Kind:   Kind(d.Uint("kind", uint64(BlockDevice))),
		Mode:   uint32(d.Uint("mode", 0o7777)),
		UID:    uint32(d.Uint("owner", math.MaxUint32)),
		GID:    uint32(d.Uint("group", math.MaxUint32)),
		Mtime:  d.time(),
		Size:   d.Size("size"),
		Device: d.Uint("device", math.MaxUint64),
	}
	for n := d.Uint("number of attributes", maxXattrs/8); n > 0 && d.Err == nil; n-- {
		name := d.String("length of an attribute's name", maxXattrName)
		e.Xattrs = append(e.Xattrs, Xattr{name, bytes.Clone(d.take(d.Uint("an attribute's length", maxXattrValue)))})
	}
	if e.Kind == 0 || e.Path == Root && e.Kind != Directory {
		d.fail(fmt.Errorf("%q cannot be of kind %d", e.Path, e.Kind))
	}
	if e.Kind == Hardlink {
		d.fail(CheckPath(e.Target))
	} else if len(e.Target) > MaxSymlink {
		d.fail(fmt.Errorf("the target of %q is longer than %d bytes", shorten(e.Path), MaxSymlink))
	}
	return e
}

// Stamp decodes a Stamp that AppendStamp wrote.
func (d *Decoder) Stamp() Stamp {
	return Stamp{d.Uint("inode", math.MaxUint64), d.Size("size"), d.time(), d.time()}
}

// Extents decodes the sorted extents that AppendExtents wrote.
func (d *Decoder) Extents() []Extent {
	extents := make([]Extent, d.Uint("number of extents", uint64(len(d.Rest)/len(Hash{}))))
	var end int64
	for i := range extents {
		e := &extents[i]
		e.Range = Range{end + d.Size("offset"), int64(d.Uint("an extent's length", MaxExtent))}
		copy(e.Hash[:], d.take(uint64(len(e.Hash))))
		if end = e.End(); e.Length == 0 || end < 0 || end > maxSize {
			d.fail(fmt.Errorf("an extent of %d bytes at %d is impossible", e.Length, e.Offset))
		}
	}
	return extents
}
