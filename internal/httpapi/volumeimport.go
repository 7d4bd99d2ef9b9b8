package httpapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// importVolume relays the content of a new volume to a node, and stores the volume's record when the node has it all.
func (s *server) importVolume(w http.ResponseWriter, r *request) error {
	params, err := endpoint.DecodeParams[endpoint.ToolParams](r.Request)
	if err != nil {
		return err
	}
	if params.DryRun {
		w.WriteHeader(http.StatusOK)
		return nil
	}
	name := r.vars["name"]
	options, err := readOptions[api.VolumeImport](r)
	if err != nil {
		return err
	}
	nodeID, err := volumeapi.BeginImport(r.Context(), r.control, name, options)
	if err != nil {
		return err
	}
	if w, err = r.stream(w, func(now *control.Control) error { return volumeapi.MayImport(now, name, options) }); err != nil {
		return err
	}
	target := api.ToolTarget{Node: control.NodeName(r.control.View(), nodeID)}
	node, err := s.tools.OpenTool(r.Context(), nodeID, api.ToolRequest{Import: &api.JobVolume{Name: name, Labels: options.Labels}})
	if err != nil {
		return unavailable("node %s: %s", target.Node, feature.PlainMessage(err.Error()))
	}
	finish := func() error { return volumeapi.FinishImport(r.Context(), r.control, name, nodeID, options) }
	relayTool(w, r, &finishingStream{ReadWriteCloser: node, finish: finish}, target)
	return nil
}

// finishingStream reads the frames of a node. It calls finish before it passes on a successful result.
type finishingStream struct {
	io.ReadWriteCloser
	finish func() error
	unread bytes.Buffer
}

func (s *finishingStream) Read(p []byte) (int, error) {
	if s.unread.Len() == 0 {
		if err := s.readFrame(); err != nil {
			return 0, err
		}
	}
	return s.unread.Read(p)
}

func (s *finishingStream) readFrame() error {
	kind, payload, err := api.ReadFrame(s.ReadWriteCloser)
	if err != nil {
		return err
	}
	var result api.ExecResult
	if kind == api.FrameResult && json.Unmarshal(payload, &result) == nil && result.Error == "" {
		if err := s.finish(); err != nil {
			return api.WriteFrameJSON(&s.unread, kind, api.ExecResult{Error: err.Error()})
		}
	}
	return api.WriteFrame(&s.unread, kind, payload)
}
