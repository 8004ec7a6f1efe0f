package main

import (
	"encoding/json"
	"testing"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

func TestVersionCommand(t *testing.T) {
	code, out := newFakeProgram(nil, stopAtOnce).main("version")
	if code != exitOK {
		t.Errorf("exit code %d", code)
	}
	mustContain(t, out, "raftmaster ", "\n  commit      ", "\n  go          go1.", "\n  protocol    version 2\n",
		"\n  data        format 1\n", "\n  snapshots   format 1\n", "\n  handshake   version 1\n",
		"\n  Spark       3.1, 3.2, ")
	code, out = newFakeProgram(nil, stopAtOnce).main("version", "-o", "json")
	var v versionInfo
	if err := json.Unmarshal([]byte(out), &v); err != nil || code != exitOK {
		t.Fatalf("exit code %d, %v: %s", code, err, out)
	}
	if v.Version == "" || v.Go == "" || v.Platform == "" || v.ProtocolVersion != int(fsm.CurrentProtocolVersion) ||
		v.DataFormat != 1 {
		t.Errorf("%+v", v)
	}
	for _, line := range v.SparkReleases {
		if _, ok := sparkmsg.WireVersionForRelease(line + ".0"); !ok {
			t.Errorf("Spark %s has no wire version", line)
		}
	}
	if code, _ := newFakeProgram(nil, stopAtOnce).main("version", "-o", "xml"); code != exitConfig {
		t.Errorf("exit code %d for -o xml", code)
	}
}

func TestVersionFlagAndSuggestion(t *testing.T) {
	code, out := newFakeProgram(nil, stopAtOnce).main("--version")
	if mustContain(t, out, "raftmaster version "+versionString()); code != exitOK {
		t.Errorf("exit code %d for --version", code)
	}
	p := newFakeProgram(nil, stopAtOnce)
	code, _ = p.main("sever")
	if mustContain(t, p.log.String(), "Did you mean this?\n\tserver"); code == exitOK {
		t.Error("exit code 0 for an unknown command")
	}
}
