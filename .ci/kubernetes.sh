#!/usr/bin/env bash
# Submits the manifest of `squall job kubernetes` to a real API server and job controller. There is no kubelet, so this
# script sets the pods' exit codes. Part of `.ci/long jobs`; squall must be in PATH.
# shellcheck source=.ci/namespaces.sh
source "$(dirname "$0")/namespaces.sh"

openssl genrsa -out accounts.key 2048
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
start_service etcd etcd --data-dir etcd --unsafe-no-fsync
start_service kube-apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir certificates \
    --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --endpoint-reconciler-type none \
    --service-cluster-ip-range 10.0.0.0/24 --service-account-issuer squall --service-account-key-file accounts.key \
    --service-account-signing-key-file accounts.key --token-auth-file tokens.csv --allow-privileged
export KUBECONFIG=$work/kubeconfig KUBECACHEDIR=$work/cache
kubectl config set-cluster local --server https://127.0.0.1:6443 --certificate-authority "$work/certificates/apiserver.crt"
kubectl config set-credentials admin --token "$token"
kubectl config set-context local --cluster local --user admin
kubectl config use-context local
wait_until kubectl get --raw /readyz
start_service kube-controller-manager kube-controller-manager --kubeconfig "$KUBECONFIG" --secure-port 0 \
    --leader-elect=false --controllers job,serviceaccount
wait_until kubectl get serviceaccount default

echo "the API server accepts the manifest, and stores the project's files unchanged"
enter_project
squall job kubernetes --shards 2 --image my-soak:1 --claim shared -- "$cluster" --budget 1h >soak.yaml
kubectl create --validate=strict --warnings-as-errors --filename soak.yaml
kubectl get configmap squall-soak --output json | jq --join-output '.data["file-0"]' | cmp - "$cluster"

# Prints the names of the pods of an index that have not ended.
pending() {
    kubectl get pods --output name --field-selector status.phase=Pending \
        --selector "job-name=squall-soak,batch.kubernetes.io/job-completion-index=$1"
}

has_pod() {
    [ -n "$(pending "$1")" ]
}

# Waits for the pod of an index, and ends it with a phase and an exit code.
end_pod() {
    wait_until has_pod "$1"
    kubectl patch "$(pending "$1")" --subresource status --patch "$(jq --null-input --arg phase "$2" --argjson code "$3" \
        '{status: {$phase, containerStatuses: [{name: "squall", state: {terminated: {exitCode: $code, finishedAt: (now | todate)}}}]}}')"
}

echo "the merge starts after the first shard, a killed shard restarts, and a violation fails the job"
wait_until has_pod 0
wait_until has_pod 1
kubectl get "$(pending 0)" --output json | jq --exit-status '.metadata.labels | has("batch.kubernetes.io/controller-uid")'
[ -z "$(pending 2)" ]
end_pod 0 Failed 1
wait_until has_pod 2
end_pod 1 Failed 137
end_pod 1 Succeeded 0
end_pod 2 Failed 1
kubectl wait job/squall-soak --for condition=Failed --timeout 180s
kubectl get job squall-soak --output json | jq --exit-status '.status | .failedIndexes == "0,2" and .completedIndexes == "1"'
