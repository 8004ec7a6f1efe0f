"""Sets the deletion cost of each worker's pod: 0 if it is idle, 1 with executors, and 2 with a driver.

A Deployment that scales down removes the pods with the lowest cost. Arguments: the namespace and the Helm release.
"""
import json
import os
import pathlib
import ssl
import sys
import time
from urllib.request import Request, urlopen

ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
ANNOTATION = "controller.kubernetes.io/pod-deletion-cost"
NAMESPACE, RELEASE = sys.argv[1:]
WORKERS = f"?labelSelector=app.kubernetes.io/instance={RELEASE},app.kubernetes.io/component=worker&resourceVersion=0"


def address(ip, port):
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"


def request_pods(method, suffix, body=None):
    server = address(os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"])
    token = (ACCOUNT / "token").read_text()  # It is replaced every hour.
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/merge-patch+json"}
    request = Request(f"https://{server}/api/v1/namespaces/{NAMESPACE}/pods{suffix}", body, headers, method=method)
    with urlopen(request, timeout=30, context=ssl.create_default_context(cafile=ACCOUNT / "ca.crt")) as response:
        return json.load(response)


def cost_of(pod):
    with urlopen(f"http://{address(pod['status']['podIP'], 8081)}/metrics", timeout=2) as response:
        metrics = response.read().decode().splitlines()
    if "raftmaster_worker_drivers 0" not in metrics:
        return "2"
    if "raftmaster_worker_executors 0" not in metrics:
        return "1"
    return "0"


def update(pod):
    cost = cost_of(pod)
    if pod["metadata"].get("annotations", {}).get(ANNOTATION) != cost:
        patch = {"metadata": {"annotations": {ANNOTATION: cost}}}
        request_pods("PATCH", "/" + pod["metadata"]["name"], json.dumps(patch).encode())


while True:
    for worker in request_pods("GET", WORKERS + "&fieldSelector=status.phase=Running")["items"]:
        try:
            update(worker)
        except OSError as error:
            print(f"failed to update the deletion cost: pod={worker['metadata']['name']} error={error}")
    time.sleep(5)
