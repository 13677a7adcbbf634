# Puts the course on each machine, with its lab running. Each step may be repeated, so an interrupted set-up goes on.
# `workshop class setup` makes the files and gives their names: bundle, commit, edition, image, image_archive, id_base,
# and chapters_archive if the trainer names chapters of their own.
- name: Set up the machines
  hosts: all:!gateway
  gather_facts: false
  strategy: free
  environment:
    WORKSHOP_LANGUAGE: "{{ workshop_language | default('en') }}"
    WORKSHOP_POSTGRES: "{{ edition | default('') }}"
  vars:
    images: /var/lib/patroni-workshop/images
    chapters: /usr/local/share/patroni-workshop/chapters
  tasks:
    - name: Install git
      ansible.builtin.raw: |
        command -v git >/dev/null && command -v python3 >/dev/null && exit
        as_root=; [ "$(id -u)" = 0 ] || as_root=sudo
        $as_root sh -c 'apt-get update -qq
          DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq git python3'
      changed_when: false
      # `apt-get update` does not wait for its lock, which a new machine's automatic updates may hold.
      register: installation
      until: "'/lists/lock' not in installation.stdout | default('') + installation.stderr | default('')"
      retries: 60
      delay: 5

    - name: Copy the course
      ansible.builtin.copy:
        src: "{{ bundle }}"
        dest: ~/.patroni-workshop.bundle
        mode: "600"

    # What the trainee has changed outside notebooks/mine is kept: git stash list. Commits of the
    # trainee's own, or of a course that was rewritten, stay on a branch: git branch
    # An earlier set-up may have been killed here: a new clone gets its name once it is whole, and a lock is nobody's
    # unless a git runs in this clone. git works from the clone's top, and closes the lock file while it still holds it.
    - name: Unpack the course
      ansible.builtin.shell: |
        set -eu
        cd ~
        course=patroni-workshop
        if [ ! -d $course ]; then
          course=.patroni-workshop.new
          rm -rf $course
          mkdir $course
        fi
        cd $course
        [ -d .git ] || git init -q
        grep -lsx git /proc/[0-9]*/comm | sed 's/comm$/cwd/' | xargs -r readlink | grep -qxF "$(pwd -P)" ||
          rm -f .git/index.lock
        [ "$(git rev-parse -q --verify HEAD || true)" != "{{ commit }}" ] || exit 0
        git fetch -q ~/.patroni-workshop.bundle HEAD
        if git rev-parse -q --verify HEAD >/dev/null && [ -n "$(git status --porcelain)" ]; then
          git -c user.name=workshop -c user.email=workshop@localhost stash push -q --include-untracked
        fi
        for tip in HEAD refs/heads/main; do
          if git rev-parse -q --verify $tip >/dev/null && ! git merge-base --is-ancestor $tip FETCH_HEAD; then
            git branch -f "before-$(git rev-parse --short $tip)" $tip
          fi
        done
        git checkout -q -B main FETCH_HEAD
        [ $course = patroni-workshop ] || mv -T ~/$course ~/patroni-workshop
      changed_when: true

    - name: Copy your chapters
      ansible.builtin.copy:
        src: "{{ chapters_archive }}"
        dest: ~/.patroni-workshop-chapters.tar
        mode: "600"
      when: chapters_archive is defined

    # Logins, JupyterLab's service and batches all read /etc/environment. JupyterLab delivers the notebooks when it starts.
    - name: Unpack your chapters
      ansible.builtin.shell: |
        set -eu
        archive=$(echo ~/.patroni-workshop-chapters.tar)
        as_root=; [ "$(id -u)" = 0 ] || as_root=sudo
        $as_root sh -eu -c '
          umask 022
          rm -rf {{ chapters }}.new
          mkdir -p {{ chapters }}.new
          tar -C {{ chapters }}.new --no-same-owner -xf "$1"
          chmod -R a+rX,go-w {{ chapters }}.new
          if ! diff -rq {{ chapters }}.new {{ chapters }} >/dev/null 2>&1; then
            ! systemctl cat workshop-jupyterlab >/dev/null 2>&1 || systemctl stop workshop-jupyterlab
            rm -rf {{ chapters }}
            mv {{ chapters }}.new {{ chapters }}
          fi
          rm -rf {{ chapters }}.new
          line=WORKSHOP_CHAPTERS={{ chapters }}
          grep -qsx $line /etc/environment || printf "\n%s\n" $line >>/etc/environment
        ' chapters "$archive"
        rm "$archive"
      when: chapters_archive is defined

    # The next command of the trainer's would reuse this connection, which has read /etc/environment before that.
    - name: Log in again
      ansible.builtin.meta: reset_connection

    # Its files belong to the user ids of the nodes. A machine that has given these ids away builds an image of its own.
    - name: See whether the image is needed
      ansible.builtin.shell: |
        [ ! -d {{ images }}/{{ image }} ] || exit 0
        base=$(awk -F: '$1 == "root" && $3 >= 65536 && $2 ~ /^[0-9]+$/ && $2 >= 1000000 { print $2; exit }' /etc/subuid)
        taken=$(cat /etc/subuid /etc/subgid |
          awk -F: '$2 < {{ id_base }} + 65536 && $2 + $3 > {{ id_base }} { print; exit }')
        if [ "$base" = {{ id_base }} ] || [ -z "$base$taken" ]; then echo yes; fi
      register: wanted
      changed_when: false

    - name: Copy the image
      ansible.builtin.copy:
        src: "{{ image_archive }}"
        dest: ~/.patroni-workshop-image.tar.gz
        mode: "600"
      when: wanted.stdout == "yes"

    - name: Unpack the image
      ansible.builtin.shell: |
        set -eu
        archive=$(echo ~/.patroni-workshop-image.tar.gz)
        as_root=; [ "$(id -u)" = 0 ] || as_root=sudo
        $as_root sh -eu -c '
          umask 022
          mkdir -p {{ images }}
          new=$(mktemp -d {{ images }}/.new-XXXXXX)
          trap "rm -rf --one-file-system \"$new\"" EXIT
          tar -C "$new" --numeric-owner --xattrs --xattrs-include="*" -xzf "$1"
          if ! grep -q "^root:{{ id_base }}:" /etc/subuid; then
            echo root:{{ id_base }}:65536 | tee -a /etc/subuid /etc/subgid >{{ images }}/../id-range
          fi
          mv -T "$new/{{ image }}" {{ images }}/{{ image }}
        ' image "$archive"
        rm "$archive"
      when: wanted.stdout == "yes"

    - name: Install the course
      ansible.builtin.command:
        cmd: ./workshop warmup
        chdir: ~/patroni-workshop
      changed_when: true

    - name: Start the lab
      ansible.builtin.command:
        cmd: ./workshop up
        chdir: ~/patroni-workshop
      changed_when: true
      tags: start

    - name: Start JupyterLab
      ansible.builtin.command:
        cmd: >-
          .venv/bin/python -m labhelpers.trainer.classroom.service install --commit {{ commit }}
          {{ '--language ' ~ language if language is defined else '' }}
        chdir: ~/patroni-workshop
      changed_when: true
      tags: start
