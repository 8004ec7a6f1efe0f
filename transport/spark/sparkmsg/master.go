package sparkmsg

import (
	"fmt"
	"strings"
	"time"
)

// Messages that only Spark's own master accepts, and the objects of its recovery store. They serve to move a cluster
// between the two masters.

// RequestMasterState asks Spark's master for a MasterStateResponse. Its encoding depends only on the Scala version.
type RequestMasterState struct{ message[RequestMasterState] }

// RevokedLeadership makes Spark's master exit (MasterMessages, one-way). Its encoding depends only on the Scala
// version.
type RevokedLeadership struct{ message[RevokedLeadership] }

// RecoveryState is org.apache.spark.deploy.master.RecoveryState; the numbers are its ordinals.
type RecoveryState uint8

// The states of Spark's master.
const (
	MasterStandby RecoveryState = iota
	MasterAlive
	MasterRecovering
	MasterCompletingRecovery
	recoveryStates
)

var recoveryStateNames = [recoveryStates]string{"STANDBY", "ALIVE", "RECOVERING", "COMPLETING_RECOVERY"}

// String returns Spark's name of the state.
func (s RecoveryState) String() string {
	if s >= recoveryStates {
		return fmt.Sprintf("RecoveryState(%d)", uint8(s))
	}
	return recoveryStateNames[s]
}

// GoString is like String, so that a failed test does not print a number.
func (s RecoveryState) GoString() string { return s.String() }

// MasterStateResponse is the state of Spark's master, without completed applications and drivers. That of a large
// cluster needs DecodeLarge. Encode writes it for tests only: a JVM does not accept the classes of its arrays.
type MasterStateResponse struct {
	message[MasterStateResponse]
	Host          string            `spark:"host"`
	Port          int32             `spark:"port"`
	RestPort      *int32            `spark:"restPort"`
	Status        RecoveryState     `spark:"status"`
	Workers       []WorkerInfo      `spark:"workers,array"` // including dead ones
	ActiveApps    []ApplicationInfo `spark:"activeApps,array"`
	ActiveDrivers []DriverInfo      `spark:"activeDrivers,array"` // running or queued
	// WireVersions is set by decoding, as in Decoded. An empty state reveals only the Scala version.
	WireVersions WireVersionSet
}

// StoreEntry is a *WorkerInfo, *ApplicationInfo or *DriverInfo. Their Spark classes serialize neither a state nor
// executors; Spark's master learns those from the workers when it recovers.
type StoreEntry interface {
	// Key returns the name of the entry's file or ZooKeeper node (PersistenceEngine).
	Key() string
}

// WorkerInfo is org.apache.spark.deploy.master.WorkerInfo.
type WorkerInfo struct {
	ID           string      `spark:"id"`
	Host         string      `spark:"host"`
	Port         int32       `spark:"port"`
	Cores        int32       `spark:"cores"`
	Memory       int32       `spark:"memory"` // MiB
	Endpoint     EndpointRef `spark:"endpoint"`
	WebUIAddress string      `spark:"webUiAddress"`
	Resources    []ResourceInformation
}

// ApplicationInfo is org.apache.spark.deploy.master.ApplicationInfo.
type ApplicationInfo struct {
	ID             string                  `spark:"id"`
	StartTime      int64                   `spark:"startTime"` // Unix milliseconds
	SubmitDate     time.Time               `spark:"submitDate"`
	Desc           *ApplicationDescription `spark:"desc"`
	Driver         EndpointRef             `spark:"driver"`
	DefaultCores   int32                   `spark:"defaultCores"`   // spark.deploy.defaultCores
	RequestedCores int32                   `spark:"requestedCores"` // Desc.MaxCores, or else DefaultCores
	RetryCount     int32                   `spark:"_retryCount"`
}

// DriverInfo is org.apache.spark.deploy.master.DriverInfo.
type DriverInfo struct {
	ID         string                `spark:"id"`
	StartTime  int64                 `spark:"startTime"` // Unix milliseconds
	SubmitDate time.Time             `spark:"submitDate"`
	Desc       *DriverDescription    `spark:"desc"`
	Resources  []ResourceInformation `spark:"_resources"` // assigned to a running driver
}

// The key of a StoreEntry is one of these prefixes and an ID (PersistenceEngine).
const (
	WorkerKeyPrefix = "worker_"
	AppKeyPrefix    = "app_"
	DriverKeyPrefix = "driver_"
)

// IsStoreKey reports whether Spark's master reads a file or ZooKeeper node of this name as a StoreEntry.
func IsStoreKey(name string) bool {
	return strings.HasPrefix(name, WorkerKeyPrefix) || strings.HasPrefix(name, AppKeyPrefix) ||
		strings.HasPrefix(name, DriverKeyPrefix)
}

// Key implements StoreEntry.
func (w *WorkerInfo) Key() string { return WorkerKeyPrefix + w.ID }

// Key implements StoreEntry.
func (a *ApplicationInfo) Key() string { return AppKeyPrefix + a.ID }

// Key implements StoreEntry.
func (d *DriverInfo) Key() string { return DriverKeyPrefix + d.ID }
