# Recorded from run_m7vjmlqtkx6szev2vv6zz3iv5o of the Spec stored. Test it with: runtime eval SPEC FILE
tenant: soylent
principal: ann
input: 'connect_server {"server": "shop"}'
expect:
  - state == "completed"
  - size(missing_writes) == 0
  - size(extra_writes) == 0
calls:
  - tool: connect_server
    arguments: {"server":"shop"}
    outcome: denied
servers:
  - name: shop
    needs: login
