// Package rangejson writes lists of ports as ranges in the JSON of stored objects and session frames. Docker's API has one
// item for each port, and so do the Go types, but 10,000 such items would not fit into a Raft entry.
//
// A list is then a JSON object instead of an array, so that a reader that does not know ranges fails instead of losing ports:
//
//	"Ports":{"Ranges":[{"First":[{"Protocol":"udp","Target":10000,"Published":10000}],"Count":10001,"Step":{"Target":1,"Published":1}}]}
package rangejson

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/leanjson"
)

// Marshal is like json.Marshal, but writes ranges.
func Marshal(v any) ([]byte, error) {
	marshalers := jsonv2.JoinMarshalers(
		portConfigs().marshaler(), ports().marshaler(), socketPorts().marshaler(), numbers().marshaler(),
	)
	return jsonv2.Marshal(v, json.DefaultOptionsV1(), jsonv2.WithMarshalers(marshalers))
}

// Append is like leanjson.Append, but writes ranges if the value would otherwise take more than limit bytes.
func Append(out []byte, v any, limit int) ([]byte, error) {
	plain, err := leanjson.Append(out, v)
	size := len(plain) - len(out)
	if err != nil || size <= limit {
		return plain, err
	}
	short, err := Marshal(v)
	if err != nil || len(short) >= size {
		return plain, err
	}
	return append(plain[:len(out)], short...), nil
}

// Unmarshal is like json.Unmarshal, but also reads ranges.
func Unmarshal(text []byte, into any) error {
	if leanjson.Read(text, into) {
		return nil
	}
	unmarshalers := jsonv2.JoinUnmarshalers(
		portConfigs().unmarshaler(), ports().unmarshaler(), socketPorts().unmarshaler(), numbers().unmarshaler(),
	)
	return jsonv2.Unmarshal(text, into, json.DefaultOptionsV1(), jsonv2.WithUnmarshalers(unmarshalers))
}

// rangeList is the JSON form of a list with ranges.
type rangeList[T any] struct{ Ranges []run[T] }

// minList is the length below which a list is always an array. That includes run.First.
const minList = 8

// maxList limits what a list may expand to: every port of the three protocols.
const maxList = 3 << 16

func (k itemKind[T]) marshaler() *jsonv2.Marshalers {
	return jsonv2.MarshalToFunc(func(out *jsontext.Encoder, list []T) error {
		if len(list) < minList || len(list) > maxList {
			return errors.ErrUnsupported // The default encoding applies.
		}
		runs := k.split(list)
		if len(runs) > len(list)/2 {
			return errors.ErrUnsupported
		}
		return jsonv2.MarshalEncode(out, rangeList[T]{runs})
	})
}

func (k itemKind[T]) unmarshaler() *jsonv2.Unmarshalers {
	return jsonv2.UnmarshalFromFunc(func(in *jsontext.Decoder, list *[]T) error {
		if in.PeekKind() != '{' {
			return errors.ErrUnsupported // The default decoding applies.
		}
		var written rangeList[T]
		if err := jsonv2.UnmarshalDecode(in, &written); err != nil {
			return err
		}
		*list = nil
		for _, r := range written.Ranges {
			isValid := len(r.First) > 0 && len(r.First) <= maxFirst && r.Count >= len(r.First)
			if !isValid || r.Count > maxList-len(*list) {
				return fmt.Errorf("invalid range of %d ports with %d first items", r.Count, len(r.First))
			}
			*list = k.expand(*list, r)
		}
		return nil
	})
}

func portConfigs() itemKind[swarm.PortConfig] {
	return itemKind[swarm.PortConfig]{
		equal: equal[swarm.PortConfig],
		next: func(p swarm.PortConfig, s step) swarm.PortConfig {
			p.TargetPort += uint32(s.Target)
			p.PublishedPort += uint32(s.Published)
			return p
		},
	}
}

func ports() itemKind[api.Port] {
	return itemKind[api.Port]{
		equal: func(a, b api.Port) bool {
			return a.Protocol == b.Protocol && a.Target == b.Target && a.Published == b.Published && slices.Equal(a.HostIPs, b.HostIPs)
		},
		next: func(p api.Port, s step) api.Port {
			p.Target += s.Target
			p.Published += s.Published
			p.HostIPs = slices.Clone(p.HostIPs)
			return p
		},
	}
}

func socketPorts() itemKind[api.SocketPort] {
	return itemKind[api.SocketPort]{
		equal: equal[api.SocketPort],
		next: func(p api.SocketPort, s step) api.SocketPort {
			p.Number += s.Target
			return p
		},
	}
}

func numbers() itemKind[uint16] {
	return itemKind[uint16]{
		equal: equal[uint16],
		next:  func(port uint16, s step) uint16 { return port + s.Target },
	}
}

func equal[T comparable](a, b T) bool { return a == b }
