package main

import (
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/uiproxy"
)

func (*fakeMaster) FindLog(adminapi.LogQuery) (adminapi.Log, uiproxy.Peer, error) {
	return adminapi.Log{}, uiproxy.Peer{}, adminapi.Errorf(adminapi.CodeNotFound, "no log")
}
