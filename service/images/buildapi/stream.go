package buildapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Stream carries the messages of an image build that follow the build request. It adds the image tag and the
// leader's signed proof of the build (the receipt) to the result that the node sends.
type Stream struct {
	io.ReadWriteCloser
	// Image is the name of the image that the build produces.
	Image string

	request *api.BuildRequest
	signer  signer
	unread  bytes.Buffer // the unread part of the node's last frame
}

func newStream(node io.ReadWriteCloser, r *api.BuildRequest, by signer) *Stream {
	return &Stream{ReadWriteCloser: node, Image: r.Image(), request: r, signer: by}
}

func (s *Stream) Read(p []byte) (int, error) {
	if s.unread.Len() == 0 {
		if err := s.readFrame(); err != nil {
			return 0, err
		}
	}
	return s.unread.Read(p)
}

func (s *Stream) readFrame() error {
	kind, payload, err := api.ReadFrame(s.ReadWriteCloser)
	if err != nil {
		return err
	}
	if kind != api.FrameResult {
		return api.WriteFrame(&s.unread, kind, payload)
	}
	var result api.BuildResult
	if err := json.Unmarshal(payload, &result); err != nil {
		return fmt.Errorf("read the result of the build: %w", err)
	}
	result.Tag = s.request.Tag
	if result.Error == "" {
		result.Receipt = s.signer.receipt(result.Inputs, s.request.Platform, result.ID)
	}
	return api.WriteFrameJSON(&s.unread, kind, result)
}
