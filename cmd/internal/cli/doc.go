// Package cli holds the version reporting and flag handling that raftmaster and raftctl share.
package cli
