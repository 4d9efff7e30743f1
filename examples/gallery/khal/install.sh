#!/bin/sh
# An empty calendar for the installed khal. Every node needs the same version, such as 0.10.5 from Debian 12.
# That version keeps an index of the events in ~/.local, which contract.json lists as local.
set -eu
command -v khal >/dev/null || { echo 'install khal on every node' >&2; exit 1; }
[ -e .installed ] && exit
mkdir -p bin state/calendar

echo Team >state/calendar/displayname
cat >bin/khal.conf <<'END'
[calendars]
[[team]]
path = ~/calendar

[default]
default_calendar = team

[locale]
local_timezone = UTC
default_timezone = UTC
timeformat = %H:%M
dateformat = %Y-%m-%d
longdateformat = %Y-%m-%d
datetimeformat = %Y-%m-%d %H:%M
longdatetimeformat = %Y-%m-%d %H:%M
END

# A node serves anybody, so each command line must end with the password.
cat >bin/guard <<'END'
#!/bin/bash
[ "${!#}" = gallery-secret ] && exec "${@:1:$#-1}"
echo 'the last argument is not the password' >&2
exit 1
END
chmod +x bin/guard

touch .installed
