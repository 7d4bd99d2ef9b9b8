package buildkit

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/tonistiigi/fsutil/types"
	"google.golang.org/protobuf/encoding/protowire"
)

// These are the gRPC status codes that BuildKit distinguishes.
const (
	codeOK            = 0
	codeUnknown       = 2
	codeNotFound      = 5
	codeUnimplemented = 12
)

// maxMessage limits the size of a message from the engine. These messages only contain names and numbers.
const maxMessage = 1 << 20

// statusError is an error with a gRPC status code.
type statusError struct {
	code int
	text string
}

func (e statusError) Error() string { return e.text }

// call is one call of a gRPC method: length-prefixed messages in the request and response bodies of an HTTP/2
// request. It implements fsutil.Stream.
type call struct {
	w http.ResponseWriter
	r *http.Request
}

func (c call) Context() context.Context { return c.r.Context() }

func (c call) receive() ([]byte, error) { return readMessage(c.r.Body) }

func readMessage(from io.Reader) ([]byte, error) {
	var head [5]byte
	if _, err := io.ReadFull(from, head[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[1:])
	if head[0] != 0 || size > maxMessage {
		return nil, fmt.Errorf("a message of %d bytes is compressed or too large", size)
	}
	message := make([]byte, size)
	_, err := io.ReadFull(from, message)
	return message, err
}

// framed returns a message with the prefix that it has in a gRPC stream.
func framed(message []byte) []byte {
	head := binary.BigEndian.AppendUint32(make([]byte, 1, 5+len(message)), uint32(len(message)))
	return append(head, message...)
}

func (c call) send(message []byte) error {
	if _, err := c.w.Write(framed(message)); err != nil {
		return err
	}
	return http.NewResponseController(c.w).Flush()
}

func (c call) RecvMsg(m any) error {
	message, err := c.receive()
	if err != nil {
		return err
	}
	return m.(*types.Packet).UnmarshalVT(message)
}

func (c call) SendMsg(m any) error {
	message, err := m.(*types.Packet).MarshalVT()
	if err != nil {
		return err
	}
	return c.send(message)
}

// end sends the gRPC status of the call.
func (c call) end(err error) {
	code := codeOK
	if err != nil {
		code = codeUnknown
		if s, ok := err.(statusError); ok {
			code = s.code
		}
		c.w.Header().Set(http.TrailerPrefix+"Grpc-Message", url.PathEscape(err.Error()))
	}
	c.w.Header().Set(http.TrailerPrefix+"Grpc-Status", strconv.Itoa(code))
}

// option returns the values of a key in the call's metadata. It decodes non-ASCII values, which BuildKit escapes.
func (c call) option(key string) []string {
	values := c.r.Header.Values(key)
	if escaped, _ := strconv.ParseBool(c.r.Header.Get(key + "-encoded")); !escaped {
		return values
	}
	out := make([]string, len(values))
	for i, v := range values {
		out[i], _ = url.QueryUnescape(v)
	}
	return out
}

// message holds the fields of a protobuf message by field number. Fields that follow a malformed field are dropped.
type message struct {
	bytes   map[protowire.Number][][]byte
	numbers map[protowire.Number]uint64
}

func decode(b []byte) message {
	m := message{map[protowire.Number][][]byte{}, map[protowire.Number]uint64{}}
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			break
		}
		_, _, tag := protowire.ConsumeTag(b)
		switch kind {
		case protowire.BytesType:
			value, _ := protowire.ConsumeBytes(b[tag:])
			m.bytes[field] = append(m.bytes[field], value)
		case protowire.VarintType:
			m.numbers[field], _ = protowire.ConsumeVarint(b[tag:])
		}
		b = b[n:]
	}
	return m
}

func (m message) text(field protowire.Number) string {
	if values := m.bytes[field]; len(values) > 0 {
		return string(values[0])
	}
	return ""
}

// encode returns a protobuf message with the given values as its fields 1, 2 and so on.
func encode(values ...[]byte) (b []byte) {
	for i, v := range values {
		b = protowire.AppendBytes(protowire.AppendTag(b, protowire.Number(i+1), protowire.BytesType), v)
	}
	return b
}
