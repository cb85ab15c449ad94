def told(environment, node, process, master):
    return f"first-master {master} {process.name}\n"
