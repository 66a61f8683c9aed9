Words = binary:split(iolist_to_binary(_1), <<" ">>, [global]),
Running = rabbit:is_running(),
Queues = [
    maps:from_list([{vhost, Vhost}, {name, Name}, {ready, Ready}, {unacknowledged, Unacked}, {consumers, Consumers}])
 || Running,
    Queue <- rabbit_amqqueue:list(),
    {resource, Vhost, _, Name} <- [amqqueue:get_name(Queue)],
    lists:member(Name, Words),
    [{_, Ready}, {_, Unacked}, {_, Consumers}] <-
        [rabbit_amqqueue:info(Queue, [messages_ready, messages_unacknowledged, consumers])],
    is_integer(Ready)
],
Channels = [
    #{name => Name, consumers => Consumers, unacknowledged => Unacked}
 || Running,
    [{_, Name}, {_, Consumers}, {_, Unacked}] <-
        rabbit_channel:info_local([name, consumer_count, messages_unacknowledged]),
    Consumers + Unacked > 0
],
Stopped = [Vhost || Running, Vhost <- rabbit_vhost:list_names(), not rabbit_vhost_sup_sup:is_vhost_alive(Vhost)],
DiskLimit = lists:sum([Bytes || Running, Bytes <- [catch rabbit_disk_monitor:get_disk_free_limit()], is_integer(Bytes)]),
Report = #{
    is_running => Running, disk_limit => DiskLimit, stopped_vhosts => Stopped, queues => Queues, channels => Channels
},
io:format("~ts~n", [iolist_to_binary(rabbit_json:encode(Report))]).
