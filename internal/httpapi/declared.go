package httpapi

import (
	"net/http"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc/routes"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/nodes/maintenance"
	"github.com/shoal-cluster/shoal/service/stacks/contentapi"
)

// table returns the routes of all API endpoints that shoal handles. For shoal's own endpoints, the required
// permissions and the nodes that handle a request are taken from the declarations in package endpoint.
func (s *server) table(handlers []feature.Handler) routeTable {
	table := s.serverRoutes()
	for _, h := range handlers {
		table = append(table, bindHandler(h))
	}
	return append(table, s.dockerRoutes()...)
}

// serverRoutes returns the routes of the API endpoints that need access to the local node, the audit log or
// the client's connection, in addition to the cluster state (Control). All other endpoints are implemented by
// feature packages.
func (s *server) serverRoutes() routeTable {
	return routeTable{
		bind(endpoint.Reconnect, s.swarmReconnect),
		bind(endpoint.LoginOffer, s.loginOffer),
		bind(endpoint.CreateClientCert, s.clientCert),
		bind(endpoint.Diagnose, s.diagnose),
		bind(endpoint.StackIndex, s.stackIndex),
		bind(endpoint.AwaitChange, awaitChange),
		bind(endpoint.RestoreCluster, s.restoreCluster),
		bind(endpoint.PlanClusterRestore, s.planClusterRestore),
		bind(endpoint.FullBackups, s.listFullBackups),

		bindRaw(endpoint.CallWebhook.Spec, s.hookCall),
		bindRaw(endpoint.DownloadBinary.Spec, downloadBinary),
		bindRaw(endpoint.SaveBackup.Spec, s.saveBackup),
		bindRaw(endpoint.RestoreBackup.Spec, s.restoreBackup),
		bindRaw(endpoint.Metrics.Spec, s.serveMonitor),
		bindRaw(endpoint.ScrapeTargets.Spec, s.serveMonitor),
		bindRaw(endpoint.AuditEntries.Spec, s.auditLog),
		bindRaw(endpoint.Logs.Spec, s.searchLogs),
		bindRaw(endpoint.NodeLogs.Spec, s.nodeLogs),
		bindRaw(endpoint.AccessLog.Spec, s.serviceAccess),
		bindRaw(endpoint.TaskOutput.Spec, s.taskOutput),
		bindRaw(endpoint.Exec.Spec, s.taskExec),
		bindRaw(endpoint.RunCommand.Spec, s.runLike),
		bindRaw(endpoint.Build.Spec, s.buildImage),
		bindHandler(feature.Handler{Spec: endpoint.UploadContent.Spec, Serve: contentapi.HandleUpload}),
		bindHandler(feature.Handler{Spec: endpoint.StageUpgrade.Spec, Serve: maintenance.HandleStage}),

		bindTool(s, endpoint.PortForward.Spec, portForwardTool),
		bindTool(s, endpoint.CopyFiles.Spec, copyTool),
		bindTool(s, endpoint.SignalTask.Spec, signalTool),
		bindTool(s, endpoint.TaskProcesses.Spec, processesTool),
		bindTool(s, endpoint.Debug.Spec, debugTool),
		bindRaw(endpoint.ImportVolume.Spec, s.importVolume),
	}
}

// bindRaw returns the route of an endpoint whose handler reads the request and writes the response itself.
func bindRaw(e *endpoint.Spec, h handler) route {
	where := placement{runsOn: e.RunsOn, allowsStale: e.AllowsStale, repeatable: e.Repeatable, oldestClient: e.OldestClient}
	return routes.On(e.Method, e.Path, e.Rights, where, h)
}

// bindHandler returns the HTTP route for an API endpoint that a feature package implements.
func bindHandler(h feature.Handler) route {
	return bindRaw(h.Spec, func(w http.ResponseWriter, r *request) error {
		response, err := h.Serve(r.forFeature(w))
		if err != nil {
			return err
		}
		return writeResponse(w, h.Spec, response)
	})
}

// bind returns the HTTP route for an API endpoint with typed parameters and bodies, like feature.Handle. It
// is for handlers that need this package's own request type.
func bind[Params, Body, Response any](
	e endpoint.Endpoint[Params, Body, Response],
	answer func(*request, feature.Input[Params, Body]) (Response, error),
) route {
	return bindRaw(e.Spec, func(w http.ResponseWriter, r *request) error {
		in, err := feature.Decode[Params, Body](r.forFeature(w))
		if err != nil {
			return err
		}
		response, err := answer(r, in)
		if err != nil {
			return err
		}
		return writeResponse(w, e.Spec, response)
	})
}

func (r *request) forFeature(w http.ResponseWriter) feature.Request {
	return feature.Request{
		HTTP:     r.Request,
		Control:  r.control,
		Ref:      r.named(),
		ReadBody: func(into any) error { return readJSON(w, r.Request, into) },
	}
}

// writeResponse sends a successful response, with the HTTP status code that is declared for the API endpoint.
func writeResponse(w http.ResponseWriter, e *endpoint.Spec, response any) error {
	if _, empty := response.(endpoint.None); empty {
		w.WriteHeader(e.Status)
		return nil
	}
	return writeJSON(w, e.Status, response)
}
