package git

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
)

// A git delta consists of the size of its base object, the size of its result, and instructions that either
// copy a range of the base or insert new bytes. See gitformat-pack(5).
const (
	copyFlag        = 0x80     // marks a copy instruction in the first byte of a delta instruction
	defaultCopySize = 64 << 10 // the size that is meant when a copy instruction has size 0
)

var errDelta = errors.New("the git server sent a malformed delta")

// addPatched applies a git delta to its base object and stores the resulting object.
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

// patch executes all instructions of a git delta. They must produce exactly size bytes.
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

// nextInstruction returns a reader for the bytes that the next delta instruction produces, and their expected length.
func nextInstruction(base *io.SectionReader, instructions *bufio.Reader) (io.Reader, int64, error) {
	first, err := instructions.ReadByte()
	if err != nil {
		return nil, 0, err
	}
	if first&copyFlag == 0 {
		return io.LimitReader(instructions, int64(first)), int64(first), nil
	}
	// The low seven bits of a copy instruction say which bytes follow: up to four bytes of the offset, then
	// up to three bytes of the length.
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
