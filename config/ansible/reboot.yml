# Reboots all hosts of a cluster, one at a time, without stopping writes:
#   ansible-playbook -i inventory.ini reboot.yml [-e repld_upgrade=true]
# It stops at the first host that may not go down, or does not return. Needs only ansible-core.
- name: Find the primary
  hosts: repld_data:repld_witness
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Read the node's status
      ansible.builtin.command: replctl node status --format json
      register: status
      changed_when: false
      failed_when: status.rc not in [0, 25]
      check_mode: false

    - name: Sort the hosts
      ansible.builtin.group_by:
        key: "{{ 'repld_last' if (status.stdout | from_json).role == 'primary' else 'repld_first' }}"
      changed_when: false

# The primary comes last, so that its role moves only once.
- name: Reboot the hosts
  hosts: repld_first:repld_last
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    wait: "{{ repld_wait | default('10min') }}"
    upgrade: "{{ repld_upgrade | default(false) }}"
  tasks:
    - name: Prepare the reboot
      block:
        # An upgrade restarts PostgreSQL, and can take longer than the default reservation.
        - name: Wait until the host may be upgraded
          ansible.builtin.command: replctl node ok-to-stop --wait {{ wait }} --for 1h
          when: upgrade | bool
          changed_when: false

        - name: Run apt-get upgrade
          ansible.builtin.shell: apt-get update && apt-get upgrade --yes --with-new-pkgs -o Dpkg::Options::=--force-confold
          environment: {DEBIAN_FRONTEND: noninteractive, LC_ALL: C.UTF-8}
          when: upgrade | bool
          register: apt
          changed_when: "'Setting up' in apt.stdout"

        - name: Wait until the host may go down
          ansible.builtin.command: replctl node ok-to-stop --wait {{ wait }}
          changed_when: false
      rescue:
        - name: Release the reservation
          ansible.builtin.command: replctl node ok-to-stop --release
          changed_when: false

        - name: Stop
          ansible.builtin.fail: {msg: "{{ inventory_hostname }} was not rebooted, and no further host will be."}

    # The shutdown of a primary is a switchover.
    - name: Reboot
      ansible.builtin.reboot:
        reboot_timeout: "{{ repld_reboot_timeout | default(900) }}"
        reboot_command: systemctl reboot

- name: Check the cluster
  hosts: repld_data:repld_witness
  become: true
  gather_facts: false
  tasks:
    # The last host is in service again once another one could go down.
    - name: Wait until every host is back in service
      ansible.builtin.command: replctl node ok-to-stop --dry-run --wait {{ repld_wait | default('10min') }}
      changed_when: false
