summary: Test the edited configuration, then reload the service.
steps:
  - { name: test_config, type: service, operation: test_config }
  - { name: reload, type: service, operation: reload, timeout: 60s }
