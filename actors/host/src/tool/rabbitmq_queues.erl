Running = rabbit:is_running(),
Channels = maps:from_list([{Pid, Name} || Running, [{_, Pid}, {_, Name}] <- rabbit_channel:info_local([pid, name])]),
Queues = [
    #{
        vhost => Vhost,
        name => Name,
        messages => Messages,
        channels => lists:usort([maps:get(element(1, C), Channels, <<>>) || C <- Consumers])
    }
 || Running,
    Queue <- lists:sublist(rabbit_amqqueue:list(), 1000),
    {resource, Vhost, _, Name} <- [amqqueue:get_name(Queue)],
    [{_, Messages}] <- [catch rabbit_amqqueue:info(Queue, [messages])],
    is_integer(Messages),
    Consumers <- [catch rabbit_amqqueue:consumers(Queue)],
    is_list(Consumers)
],
io:format("~ts~n", [iolist_to_binary(rabbit_json:encode(#{queues => Queues}))]).
