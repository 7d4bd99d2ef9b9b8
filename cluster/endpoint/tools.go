package endpoint

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/access"
)

// ToolParams are the parameters of the task tools.
type ToolParams struct {
	// DryRun only checks that the service or task exists, and that the caller may use the tool on it. The request and the
	// response have no body.
	DryRun bool `query:"dryRun"`
}

// The endpoints of the task tools. The path names a service, a slot or a task. Package tunnel implements the streams.
var (
	PortForward = declare[ToolParams, Stream, Stream](Spec{
		Name:          "PortForward",
		Summary:       "opens one TCP connection to a port of a task; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/tasks/{id}/port-forward",
		Rights:        May(access.PortForward, access.Services),
		RunsOn:        LeaderDuplex,
		AllowsStale:   true,
		RequestMedia:  MediaExec,
		ResponseMedia: MediaExec,
	})
	CopyFiles = declare[ToolParams, Stream, Stream](Spec{
		Name:          "CopyFiles",
		Summary:       "copies a tar archive from or to a task; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/tasks/{id}/copy",
		Rights:        May(access.Exec, access.Services),
		RunsOn:        LeaderDuplex,
		AllowsStale:   true,
		RequestMedia:  MediaExec,
		ResponseMedia: MediaExec,
	})
	SignalTask = declare[ToolParams, Stream, Stream](Spec{
		Name:          "SignalTask",
		Summary:       "sends a signal to the main process of a task; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/tasks/{id}/signal",
		Rights:        May(access.Exec, access.Services),
		RunsOn:        LeaderDuplex,
		RequestMedia:  MediaExec,
		ResponseMedia: MediaExec,
	})
	TaskProcesses = declare[ToolParams, Stream, Stream](Spec{
		Name:          "TaskProcesses",
		Summary:       "lists the processes of a task as the JSON of Docker's top; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/tasks/{id}/processes",
		Rights:        May(access.Exec, access.Services),
		RunsOn:        LeaderDuplex,
		RequestMedia:  MediaExec,
		ResponseMedia: MediaExec,
	})
	Debug = declare[ToolParams, Stream, Stream](Spec{
		Name:          "Debug",
		Summary:       "runs a container in the namespaces of a task; both bodies are streams of frames",
		Method:        http.MethodPost,
		Path:          "/shoal/tasks/{id}/debug",
		Rights:        May(access.Exec, access.Services),
		RunsOn:        LeaderDuplex,
		RequestMedia:  MediaExec,
		ResponseMedia: MediaExec,
	})
)

// ImportVolume has the same streams as the task tools. Its options are an api.VolumeImport. DryRun checks only that all
// nodes support imports.
var ImportVolume = declare[ToolParams, Stream, Stream](Spec{
	Name:          "ImportVolume",
	Summary:       "creates a volume from a tar archive; both bodies are streams of frames",
	Method:        http.MethodPost,
	Path:          "/shoal/volumes/{name}/import",
	Rights:        May(access.Create, access.Services),
	RunsOn:        LeaderDuplex,
	RequestMedia:  MediaExec,
	ResponseMedia: MediaExec,
})
