package console

import (
	"html/template"
	"net/http"
)

// area is a part of the console, such as stacks or nodes. Each area is declared in a file of its own.
type area struct {
	pages     map[string]page             // The keys are URL patterns, such as "/stacks/{name}".
	actions   map[string]action           // The keys are the names that templates pass to "do".
	handlers  map[string]http.HandlerFunc // The keys are patterns with a method, such as "POST /deploy".
	functions template.FuncMap
}

// areas returns all parts of the console.
func (s *console) areas() []area {
	return []area{
		{pages: s.pages(), functions: s.functions()},
		{actions: serviceActions()},
		settingsArea(),
		s.stackArea(),
		{actions: s.variableActions()},

		{actions: nodeActions()},
		{actions: secretActions()},
		{actions: tokenActions()},
		{actions: joinActions()},
		{actions: rebalanceActions()},
		accessRuleArea(),
		s.networkArea(),
		maintenanceArea(),
		volumeArea(), backupArea(),
		registryArea(),
		webhookArea(),
		alertArea(),
		dnsProviderArea(),
		httpMaintenanceArea(),
		{actions: map[string]action{"dismiss": {run: s.missed.dismiss}}},
		s.paletteArea(),
	}
}
