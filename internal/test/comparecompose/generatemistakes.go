package comparecompose

// mistakeInFile runs "up" with an invalid file. The next step writes the valid file again.
func (g *generator) mistakeInFile() {
	valid := g.project.clone()
	front := g.project.find(web)
	front.env["APP_D"] = "must not be deployed"
	pick(g,
		func() { g.project.appendix = "  broken: [\n" },
		func() { front.fields["enviroment"] = []string{"A=b"} },
		func() { front.env["APP_C"] = "${REQUIRED:?set it}" },
		func() { front.env["APP_C"] = "${MODE" },
		func() { front.envFile = "missing.env" },
		func() { front.mounts = append(front.mounts, "undeclared:/undeclared") },
		func() { front.fields["networks"] = []string{"undeclared"} },
		func() { front.fields["secrets"] = []string{"undeclared"} },
		func() { front.ports = []string{"80:eighty"} },
		func() { front.dependsOn["missing"] = dependency{Condition: "service_started"} },
		func() { front.dependsOn[web] = dependency{Condition: "service_started"} },
	)()
	g.next.isInvalid = true
	g.compose("up", nil, "-d")
	g.project = valid
}

// mistakeInCommand adds a command that must fail.
func (g *generator) mistakeInCommand() {
	g.emit(append([]string{"compose"}, pick(g,
		[]string{"up", "-d", "wbe"},
		[]string{"up", "-d", "--scale", "wbe=2"},
		[]string{"up", "--detatch"},
		[]string{"stop", "wbe"},
		[]string{"restart", "wbe"},
		[]string{"logs", "wbe"},
		[]string{"scale", "web=many"},
		[]string{"exec", "-T", "wbe", "/probe", "show", "0"},
		[]string{"exec", "-T", "--index", "7", web, "/probe", "show", "0"},
		[]string{"run", "--rm", "-T", "wbe"},
		[]string{"cp", "web:/missing", copiedFile},
		[]string{"port", web, "9"},
		[]string{"-f", "missing.yaml", "up", "-d"},
		[]string{"--env-file", "missing.env", "up", "-d"},
	)...)...)
}

// brokenRelease deploys a version that cannot run, and then a version that can.
func (g *generator) brokenRelease() {
	if !g.deployed {
		g.up()
	}
	valid := g.project.clone()
	s := g.project.find(web)
	switch setup := g.project.find(migrate); {
	case setup != nil && g.chance(60):
		s = setup
		s.command = []string{"crash"}
	case !s.built && g.chance(40):
		s.image = "app:missing"
	default:
		s.command = []string{"crash"}
		s.fields["restart"] = "no" // A container that restarts forever has no state to compare.
	}
	g.next.Broken = s.name
	g.compose("up", nil, "-d")
	g.project = valid
	g.project.find(s.name).env["APP_D"] = g.unique()
	g.up()
}
