# PID 1 of the fleet: boots one blank server. `outside` runs a command on 10.79.0.1, its neighbour.
. "$HERE/../common/build_network.sh"
ip address add 10.79.0.1/24 dev lan
add_host server 10.79.0.10
power_on server
keep_running
