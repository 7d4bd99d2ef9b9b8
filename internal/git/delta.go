package git

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
)

// A delta has the size of its base, the size of its result, and instructions that either copy a
// range of the base or insert new bytes. See gitformat-pack(5).
const (
	copyFlag        = 0x80     // in the first byte of an instruction
	defaultCopySize = 64 << 10 // what a size of 0 stands for
)

var errDelta = errors.New("the server sent a malformed delta")

// addPatched stores the object that a delta makes of its base.
func (s *store) addPatched(base, delta object) (object, plumbing.Hash, error) {
	instructions := bufio.NewReader(s.section(delta))
	baseSize, err := binary.ReadUvarint(instructions)
	if err != nil || baseSize != uint64(base.size) {
		return object{}, plumbing.ZeroHash, errDelta
	}
	size, err := binary.ReadUvarint(instructions)
	if err != nil {
		return object{}, plumbing.ZeroHash, errDelta
	}
	return s.add(base.kind, int64(size), func(w io.Writer) error {
		return patch(w, int64(size), s.section(base), instructions)
	})
}

// patch follows all instructions, which must produce exactly size bytes.
func patch(w io.Writer, size int64, base *io.SectionReader, instructions *bufio.Reader) error {
	buf := make([]byte, min(size+1, 32<<10))
	for size > 0 {
		source, length, err := nextInstruction(base, instructions)
		if err != nil || length == 0 || length > size {
			return errDelta
		}
		n, err := io.CopyBuffer(w, source, buf)
		if err != nil {
			return err
		}
		if n != length {
			return errDelta
		}
		size -= length
	}
	if _, err := instructions.ReadByte(); err != io.EOF {
		return errDelta
	}
	return nil
}

// nextInstruction returns the bytes that the next instruction produces, and how many they must be.
func nextInstruction(base *io.SectionReader, instructions *bufio.Reader) (io.Reader, int64, error) {
	first, err := instructions.ReadByte()
	if err != nil {
		return nil, 0, err
	}
	if first&copyFlag == 0 {
		return io.LimitReader(instructions, int64(first)), int64(first), nil
	}
	// The other seven bits say which bytes follow: four of the offset, then three of the length.
	var fields [8]byte
	for i := range 7 {
		if first&(1<<i) == 0 {
			continue
		}
		if fields[i], err = instructions.ReadByte(); err != nil {
			return nil, 0, err
		}
	}
	offset := int64(binary.LittleEndian.Uint32(fields[:4]))
	length := int64(binary.LittleEndian.Uint32(fields[4:]))
	if length == 0 {
		length = defaultCopySize
	}
	return io.NewSectionReader(base, offset, length), length, nil
}
