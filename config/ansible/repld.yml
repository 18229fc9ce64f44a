# Installs repld on Debian hosts that have PostgreSQL, and makes them one cluster:
#   ansible-playbook -i inventory.ini repld.yml
# Safe to repeat, wherever the primary is by then. Needs only ansible-core.
- name: Install repld
  hosts: repld_data:repld_witness
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    witness: "{{ inventory_hostname in groups.repld_witness | default([]) }}"
    package: "{{ lookup('fileglob', repld_packages ~ '/repld' ~ ('-witness' if witness else '') ~ '_*.deb') }}"
    data_hosts: "{{ groups.repld_data | map('extract', hostvars) }}"
    # A new cluster is created only if no host is in one, so a reinstalled first host joins the others.
    contact: >-
      {{ (data_hosts | selectattr('has_primary') | list + data_hosts | selectattr('in_cluster') | list
          + data_hosts | list) | map(attribute='inventory_hostname') | first }}
  tasks:
    - name: Copy the package
      ansible.builtin.copy: {src: "{{ package }}", dest: /var/cache/repld.deb, mode: "0644"}

    - name: Install the package
      ansible.builtin.command: apt-get install --yes /var/cache/repld.deb
      environment: {DEBIAN_FRONTEND: noninteractive, LC_ALL: C.UTF-8}
      register: apt
      changed_when: "'Setting up' in apt.stdout"

    - name: Prepare the host
      ansible.builtin.command: replctl setup --format json {{ '--witness' if witness else '' }} {{ repld_setup_options | default('') }}
      register: setup
      changed_when: setup.rc == 0 and (setup.stdout | from_json).changed

    # Load balancers find the primary through this port, so a host without it would be unfit to take over.
    - name: Open the HTTP port
      ansible.builtin.shell: >-
        grep -q '^http:' /etc/repld/repld.yaml || {
        echo 'http: {listen: "{{ repld_http_listen }}"}' | tee -a /etc/repld/repld.yaml &&
        systemctl reload repld{{ '-witness' if witness else '' }}; }
      when: repld_http_listen is defined
      register: http
      changed_when: http.stdout != ''

    - name: Read the cluster status
      ansible.builtin.command: replctl cluster status --format json
      register: status
      changed_when: false
      failed_when: status.rc not in [0, 25]

    - name: Remember it
      ansible.builtin.set_fact:
        in_cluster: "{{ (status.stdout | from_json).cluster is not none }}"
        has_primary: "{{ (status.stdout | from_json).leader is not none }}"

    - name: Create the cluster
      ansible.builtin.command: replctl cluster create --if-needed --format json {{ repld_create_options | default('') }}
      when: inventory_hostname == contact
      register: create
      changed_when: create.rc == 0 and (create.stdout | from_json).changed

    - name: Join the cluster
      when: inventory_hostname != contact and not has_primary
      block:
        - name: Get a token
          ansible.builtin.command: replctl cluster token --expires 10min --format json
          delegate_to: "{{ contact }}"
          register: token
          changed_when: false
          no_log: true

        # In a file, since Ansible writes the arguments of a command, and its stdin, to the host's journal.
        - name: Store the token
          ansible.builtin.copy: {content: "{{ (token.stdout | from_json).token }}", dest: /run/repld-token, mode: "0600"}
          changed_when: false
          no_log: true

        - name: Join
          ansible.builtin.command:
            cmd: >-
              replctl {{ 'witness join' if witness else 'node join ' ~ repld_join_options | default('') }}
              {{ (token.stdout | from_json).address }} --token-file /run/repld-token --if-needed --format json
          register: join
          changed_when: join.rc == 0 and (join.stdout | from_json).changed
      always:
        - name: Delete the token
          ansible.builtin.file: {path: /run/repld-token, state: absent}
          changed_when: false

    - name: Check the cluster
      ansible.builtin.command: replctl doctor
      when: inventory_hostname == contact
      register: doctor
      until: doctor.rc == 0
      retries: 10
      delay: 3
      changed_when: false
