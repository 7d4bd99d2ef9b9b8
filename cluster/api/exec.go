package api

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ExecOptions describe a command to run in a task's container.
type ExecOptions struct {
	Cmd        []string
	User       string   `json:",omitempty"` // "" for the container's user
	Dir        string   `json:",omitempty"` // "" for the container's working directory
	Env        []string `json:",omitempty"`
	TTY        bool     `json:",omitempty"`
	Stdin      bool     `json:",omitempty"`
	Detach     bool     `json:",omitempty"` // Detach is true if the client does not want the command's output.
	Privileged bool     `json:",omitempty"`
	Size       Size     `json:",omitzero"` // initial size of the terminal
	// Attach connects to the container's main process instead of starting a new command. Only managers request this.
	Attach bool `json:",omitempty"`
}

// Size is the size of a terminal in characters. The zero size is unknown.
type Size struct{ Height, Width uint }

// ExecResult describes how a command in a container exited.
type ExecResult struct {
	ExitCode int
	// Error is set if the command's exit code is unknown. ExitCode is then either meaningless or a special
	// value such as ExitNotRun.
	Error string `json:",omitempty"`
}

// FrameKind is the type of a frame in an exec stream, which runs in both directions
// between the client and the node. A frame consists of its kind, the length of the
// payload in four bytes, and the payload.
type FrameKind byte

// These are the kinds of exec frames. The frames that are sent to the command are listed first, then the
// frames that come from the command.
const (
	FrameOptions FrameKind = 'O' // FrameOptions carries ExecOptions. It is the first frame.
	FrameStdin   FrameKind = 'i'
	FrameEOF     FrameKind = 'c' // FrameEOF marks the end of standard input. Terminal size frames may still follow.
	FrameSize    FrameKind = 's' // FrameSize carries the terminal's Size.

	FrameStdout FrameKind = 'o'
	FrameStderr FrameKind = 'e'
	FrameResult FrameKind = 'x' // FrameResult carries an ExecResult. It is the last frame.
)

// MaxFrame is the maximum size of a frame's payload. The largest payload is a command with its environment variables.
const MaxFrame = 1 << 20

// frameHeader is the size of a frame's kind and length.
const frameHeader = 5

// FrameBuffer holds one frame at a time, so that a long stream allocates no memory for each frame. The zero value is ready
// for use.
type FrameBuffer struct{ frame []byte }

// Bytes returns the last frame as it is sent.
func (b *FrameBuffer) Bytes() []byte { return b.frame }

// WriteFrame writes a frame in a single call, so that the frames of concurrent writers
// do not mix.
func WriteFrame(w io.Writer, kind FrameKind, payload []byte) error {
	return new(FrameBuffer).WriteFrame(w, kind, payload)
}

// WriteFrame is like the function WriteFrame.
func (b *FrameBuffer) WriteFrame(w io.Writer, kind FrameKind, payload []byte) error {
	if len(payload) > MaxFrame {
		return fmt.Errorf("a frame of %d bytes is too large: at most %d", len(payload), MaxFrame)
	}
	b.frame = slices.Grow(b.frame[:0], frameHeader+len(payload))
	b.frame = append(b.frame, byte(kind))
	b.frame = binary.BigEndian.AppendUint32(b.frame, uint32(len(payload)))
	b.frame = append(b.frame, payload...)
	_, err := w.Write(b.frame)
	return err
}

// WriteFrameJSON writes a frame with an object as payload.
func WriteFrameJSON(w io.Writer, kind FrameKind, v any) error {
	raw, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return WriteFrame(w, kind, raw)
}

// ReadFrame reads one frame. It returns io.EOF if the stream ends between two frames.
func ReadFrame(r io.Reader) (FrameKind, []byte, error) { return new(FrameBuffer).ReadFrame(r) }

// ReadFrame is like the function ReadFrame. The payload is valid until the buffer is used again.
func (b *FrameBuffer) ReadFrame(r io.Reader) (FrameKind, []byte, error) {
	b.frame = slices.Grow(b.frame[:0], frameHeader)[:frameHeader]
	if _, err := io.ReadFull(r, b.frame); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(b.frame[1:])
	if size > MaxFrame {
		return 0, nil, fmt.Errorf("a frame of %d bytes is too large: at most %d", size, MaxFrame)
	}
	b.frame = slices.Grow(b.frame, int(size))[:frameHeader+size]
	payload := b.frame[frameHeader:]
	if _, err := io.ReadFull(r, payload); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return 0, nil, err
	}
	return FrameKind(b.frame[0]), payload, nil
}
