package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cmd/internal/cli"
	"raftmaster/fsm"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/sparkmsg"
)

func versionString() string { return cli.CurrentBuild().Version }

// versionInfo is the output of the version command.
type versionInfo struct {
	cli.Build
	// ProtocolVersion is the newest Raft command protocol that this release supports (ADR 0025).
	ProtocolVersion int `json:"protocol_version"`
	// DataFormat and SnapshotFormat are the versions of the data directory and of snapshots.
	DataFormat     int `json:"data_format"`
	SnapshotFormat int `json:"snapshot_format"`
	// HandshakeVersion is the version of connections between masters.
	HandshakeVersion int `json:"handshake_version"`
	// SparkReleases lists the supported Spark release lines, such as "3.5".
	SparkReleases []string `json:"spark_releases"`
}

func newVersionInfo() versionInfo {
	return versionInfo{
		Build: cli.CurrentBuild(), ProtocolVersion: int(fsm.CurrentProtocolVersion),
		DataFormat: raftstore.DataFormat, SnapshotFormat: fsm.SnapshotFormat,
		HandshakeVersion: int(raftnet.ProtocolVersion), SparkReleases: sparkmsg.Lines(),
	}
}

func (v versionInfo) print(w io.Writer) error {
	const format = `raftmaster %s
%s  protocol    version %d
  data        format %d
  snapshots   format %d
  handshake   version %d
  Spark       %s
`
	_, err := fmt.Fprintf(w, format, v.Version, v.Build, v.ProtocolVersion, v.DataFormat, v.SnapshotFormat,
		v.HandshakeVersion, strings.Join(v.SparkReleases, ", "))
	return err
}

func versionCommand() *cobra.Command {
	output := "text"
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version, formats and supported Spark releases",
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := newVersionInfo()
			switch output {
			case "text":
				return v.print(cmd.OutOrStdout())
			case "json":
				e := json.NewEncoder(cmd.OutOrStdout())
				e.SetIndent("", "  ")
				return e.Encode(v)
			}
			return &usageError{fmt.Errorf("-o %s: must be text or json", output)}
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", output, "text or json")
	return cmd
}
