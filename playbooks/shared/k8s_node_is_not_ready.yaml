summary: The Ready condition of a Kubernetes node is false or unknown.
parameters:
  cluster: { type: text_list, description: The options with which kubectl connects to the cluster. }
  node: { type: text, description: The node. }
steps:
  - name: k8s_node_is_not_ready
    type: command
    argv: [kubectl, "${with.cluster}", get, node, "${with.node}",
      -o, 'jsonpath={.status.conditions[?(@.type=="Ready")].status}']
    expect: result.stdout in ['Unknown', 'False']
    timeout: 20s
